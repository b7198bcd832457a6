// The trial of batches: a node that is not loading shows all of a node::batch(), or none of it.
//
// Clients change both objects of a pair alike, always in one batch, so the two must be equal. The logs are short, so
// that a node needs a state transfer after a partition or a restart. The clients go on writing during the transfer,
// which takes many round trips, and may break off.
#include "removals_trial.hpp"

#include <fmt/format.h>

#include <array>
#include <utility>

namespace phoenix::simulation::removals {

namespace {

using namespace std::chrono_literals;

class batch_trial {
public:
    explicit batch_trial(const net::sim::run_options& run)
        : trial_(run, "batches", [this](const test_node& own) { judge(own); }) {}

    [[nodiscard]] net::sim::outcome run() {
        create_cluster();
        pairs_ = random_.between(3, 12);
        write_for(300ms);
        for (int round = 0; round < 2 && !cluster_.has_failed(); ++round) {
            fall_behind(cluster_.any(random_));
        }
        trial_.settle();
        for (const test_node& each : cluster_) {
            for (std::size_t pair = 0; pair < pairs_ && !cluster_.has_failed(); ++pair) {
                if (read(each, pair, 0) != read(cluster_[1], pair, 0)) {
                    trial_.fail(name_of_pair(pair), each, "differs from node 1");
                }
            }
        }
        return trial_.conclude();
    }

private:
    using text_set = replication::set<std::string>;
    using text_value = replication::value<std::string>;

    enum class pair_kind : std::uint8_t { counters, sets, values };

    [[nodiscard]] static pair_kind kind_of(std::size_t pair) { return static_cast<pair_kind>(pair % 3); }

    [[nodiscard]] static std::string name_of_pair(std::size_t pair) {
        constexpr std::array<const char*, 3> names{"counters", "sets", "values"};
        return fmt::format("{}:{}", names.at(pair % 3), pair);
    }

    [[nodiscard]] static std::string key_of(std::size_t pair, std::size_t side) {
        return std::to_string(2 * pair + side);
    }

    // --- Steps.

    void create_cluster() {
        const std::size_t count = random_.between(3, 4);
        const bool keeps_garbage = random_.below(2) == 0;
        // Without this, no transfer would be too large to be applied in one step.
        const bool has_small_steps = random_.below(2) == 0;
        while (cluster_.size() < count) {
            test_node& own = trial_.add_node(count);

            replication::node_tuning& tuning = own.options.tuning;
            tuning.durability.snapshot_after_bytes = 4096 * random_.between(2, 32);
            tuning.delta.buffer_batches_max = random_.between(2, 10);
            // The two objects of a pair then never share a frame.
            tuning.delta.frames.entries_max = 1;
            tuning.delta.step_bytes = tuning.delta.transfer_window_bytes =
                tuning.delta.frames.frame_bytes_max = 4096;
            tuning.store.key_bytes_max = tuning.delta.frames.key_bytes_max = 64;
            if (has_small_steps) {
                tuning.delta.atomic_batch_bytes_max = 8192;
            }
            if (!keeps_garbage) {
                own.options.gc.pinned_bytes_max = 1;
            }
        }
        trial_.settle();
    }

    void fall_behind(test_node& own) {
        const std::uint64_t cause = random_.below(4);
        if (cause < 2) {
            cluster_.partition({own.options.id});
        } else {
            cluster_.world.kill(own.machine());
            own.options.directory += cause == 2 && trial_.has_disks() ? "-new" : "";
        }
        write_for(1300ms);
        cluster_.heal();
        cluster_.world.start(own.machine());
        // The clients are busiest once the node catches up.
        const auto has_links = [&own] {
            return own.has_objects() && own.links() > 0;
        };
        trial_.await("a link", has_links);
        write_for(std::chrono::milliseconds(random_.between(1, 60)), 5ms);
        if (const std::uint64_t fault = random_.below(6); fault == 0) {
            cluster_.restart_later(own, 20ms);
        } else if (fault == 1) {
            cluster_.partition({own.options.id});
        }
        write_for(200ms, 20ms);
        cluster_.heal();
        trial_.settle();
        if (own.is_running() && own->status().delta.transfers_joined > 0) {
            ++trial_.tallies["returns_by_transfer"];
        }
    }

    // --- Calls.

    void write_for(std::chrono::milliseconds time, std::chrono::milliseconds pause_max = 80ms) {
        for (const net::nanoseconds end = cluster_.world.elapsed() + time;
             cluster_.world.elapsed() < end && !cluster_.has_failed(); trial_.pass(1ms, pause_max)) {
            const std::size_t pair = random_.below(pairs_);
            // Of two concurrent batches, one could win the first value, and the other the second.
            const test_node& own = kind_of(pair) == pair_kind::values
                                       ? cluster_[pair / 3 % cluster_.size() + 1]
                                       : cluster_.any(random_);
            own.post([this, &own, pair] {
                // A node that is loading may show half of a batch, and would then remove only that.
                if (!own->is_loading()) {
                    write(own, pair);
                }
            });
        }
    }

    void write(const test_node& own, std::size_t pair) {
        const bool removes = random_.below(8) == 0;
        const std::uint64_t number = ++writes_;
        const std::string text = std::to_string(number);
        const std::string padding(random_.between(0, 3'000), ' ');
        const auto change = [&](auto handle, const auto& edit) {
            if (removes) {
                handle.remove();
            } else {
                handle.update(edit);
            }
        };
        trial_.record(name_of_pair(pair), own, removes ? "removes both" : "writes " + text + " to both");
        own->batch([&] {
            for (std::size_t side = 0; side < 2; ++side) {
                const std::string key = key_of(pair, side);
                if (kind_of(pair) == pair_kind::counters) {
                    change(own->open<replication::counter>(key),
                           [number](auto count) { count.increment(static_cast<std::int64_t>(number)); });
                } else if (kind_of(pair) == pair_kind::sets) {
                    change(own->open<text_set>(key),
                           [&](auto set) { set.add(text + padding.substr(0, 500)); });
                } else {
                    change(own->open<text_value>(key), [&](auto value) { value.set(text + padding); });
                }
            }
        });
    }

    // --- Reads.

    /// Returns the sum of the numbers that the writes have left in an object.
    [[nodiscard]] static std::int64_t read(const test_node& own, std::size_t pair, std::size_t side) {
        const std::string key = key_of(pair, side);
        if (kind_of(pair) == pair_kind::counters) {
            return own->open<replication::counter>(key)->value();
        }
        if (kind_of(pair) == pair_kind::values) {
            const std::string* const text = own->open<text_value>(key)->get();
            return text != nullptr ? std::stoll(*text) : 0;
        }
        const auto handle = own->open<text_set>(key);
        std::int64_t sum = 0;
        for (const std::string& element : *handle) {
            sum += std::stoll(element);
        }
        return sum;
    }

    void judge(const test_node& own) {
        for (std::size_t pair = 0; pair < pairs_ && !own->is_loading(); ++pair) {
            const std::int64_t first = read(own, pair, 0);
            if (const std::int64_t second = read(own, pair, 1); first != second) {
                trial_.record(name_of_pair(pair), own,
                              fmt::format("shows the sums {} and {}", first, second));
                trial_.fail(name_of_pair(pair), own, "is ready, and shows half of a batch");
            }
        }
    }

    std::size_t pairs_ = 0;
    std::uint64_t writes_ = 0;
    trial trial_;
    scenario_cluster<>& cluster_ = trial_.cluster;
    net::sim::random_source& random_ = trial_.random;
};

} // namespace

net::sim::outcome try_batches(const net::sim::run_options& run) {
    return batch_trial(run).run();
}

} // namespace phoenix::simulation::removals
