#include "event_history.hpp"

#include <phoenix/replication/unstable.hpp>

#include "../node/sim_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <chrono>
#include <map>
#include <vector>

namespace phoenix::replication::mirrors {

namespace {

using namespace std::chrono_literals;

class event_history {
public:
    event_history(void (*add_types)(type_registry&), std::span<const event_subject> subjects,
                  std::uint64_t seed)
        : subjects_(subjects), random_(seed), lab_(seed) {
        for (node_id id = 1; id <= 3; ++id) {
            node_options options = lab_.options(id, {"10.0.0.1:7000", "10.0.0.2:7000", "10.0.0.3:7000"});
            options.members = {1, 2, 3};
            options.tuning.delta.buffer_batches_max = 8;
            options.tuning.gc.search_interval = 1s;
            options.repair.interval = 0s;
            peers_.push_back(&lab_.add(options));
            peers_.back()->has_usual_types = false;
            peers_.back()->add_types = add_types;
        }
        lab_.all.run_for(1s);
        for (std::size_t index = 0; index < peers_.size(); ++index) {
            watch(index);
        }
    }

    void run() {
        write(24);
        partition();
        // A fold needs the shares of two former incarnations.
        restart();
        restart();
        wait_for("a folded counter", [&] { return at(2).status().gc.folded_objects > 0; });
        write(6);
        corrupt();
        write(6);
        remove_all();
        write(6);
        for (const change_kind kind :
             {change_kind::added, change_kind::changed, change_kind::removed, change_kind::expired}) {
            BOOST_TEST(events_[kind] > 0U);
        }
    }

private:
    [[nodiscard]] node& at(std::size_t index) const { return **peers_[index]; }

    void watch(std::size_t index) {
        copies_[index].clear();
        for (const event_subject& each : subjects_) {
            copies_[index].push_back(each.watch(at(index), [this](change_kind kind) { ++events_[kind]; }));
        }
    }

    void check() {
        for (std::size_t index = 0; index < peers_.size(); ++index) {
            for (const std::string& line : std::exchange(peers_[index]->said, {})) {
                BOOST_REQUIRE_MESSAGE(line.find("callback failed") == line.npos, line);
            }
            for (std::size_t type = 0; type < subjects_.size(); ++type) {
                // An event may be a few turns late.
                const auto is_equal = [&] {
                    return std::ranges::all_of(keys_, copies_[index][type].is_equal);
                };
                BOOST_REQUIRE_MESSAGE(lab_.all.run_until(is_equal, 1ms),
                                      "node " << index + 1 << ", type " << type);
            }
        }
    }

    void wait_for(const char* what, const std::function<bool()>& has_happened) {
        for (int seconds = 0; !has_happened(); ++seconds) {
            BOOST_REQUIRE_MESSAGE(seconds < 120, "expected " << what);
            lab_.all.run_for(1s);
        }
        check();
    }

    void write(int rounds) {
        for (; rounds > 0; --rounds) {
            for (const event_subject& each : subjects_) {
                for (int edits = 0; edits < 4; ++edits) {
                    node& writer = at(random_.below(peers_.size()));
                    each.edit(writer, keys_[random_.below(keys_.size())], random_, false);
                }
            }
            lab_.all.run_for(random_.one_in(4) ? 700ms : 1ms);
            check();
        }
    }

    void partition() {
        const std::size_t index = random_.below(peers_.size());
        const std::uint64_t transfers = at(index).status().delta.transfers_joined;
        lab_.all.isolate(peers_[index]->machine());
        wait_for("a partition", [&] { return peers_[index]->links() == 0; });
        write(12);
        lab_.all.rejoin(peers_[index]->machine());
        wait_for("a state transfer", [&] { return at(index).status().delta.transfers_joined > transfers; });
        write(6);
    }

    void restart() {
        lab_.all.run_for(15s);
        at(2).open<counter>(keys_[0]).update([](auto count) { count.increment(); });
        lab_.all.run_for(1s);
        lab_.all.kill(peers_[2]->machine());
        lab_.all.run_for(10ms);
        lab_.all.start(peers_[2]->machine());
        BOOST_REQUIRE(lab_.all.run_until([&] { return peers_[2]->is_running(); }, 1s));
        watch(2);
        wait_for("a loaded node", [&] { return !at(2).is_loading(); });
    }

    /// The new subscribers begin with corrupt states. Only a replacement can take the wrong writes back.
    void corrupt() {
        lab_.all.run_for(15s);
        at(0).admin().repair_now();
        lab_.all.run_for(3s);
        for (const event_subject& each : subjects_) {
            each.edit(at(0), keys_[0], random_, true);
        }
        watch(0);
        lab_.all.run_for(1ms);
        const std::size_t changes = events_[change_kind::changed];
        const std::uint64_t repaired = at(0).status().convergence.repaired;
        at(0).admin().repair_now();
        wait_for("repairs", [&] {
            return peers_[0]->has_said("changed by itself") && at(0).status().convergence.repaired > repaired;
        });
        lab_.all.run_for(3s);
        BOOST_TEST(events_[change_kind::changed] > changes);
    }

    void remove_all() {
        lab_.all.run_for(1s);
        const std::uint64_t collected = at(1).status().gc.collected_objects;
        object_store& objects = unstable::objects(at(0));
        for (std::size_t index = 0; (index = objects.table().find_present(index)) != no_index; ++index) {
            objects.remove(index);
        }
        wait_for("erased objects", [&] { return at(1).status().gc.collected_objects > collected + 10; });
    }

    const std::array<std::string, 2> keys_{"a", "b"};
    const std::span<const event_subject> subjects_;
    crdt::laws::random_source random_;
    testing::sim_lab lab_;
    std::vector<testing::sim_peer*> peers_;
    std::map<change_kind, std::size_t> events_;
    /// By node, and then in the order of `subjects_`.
    std::array<std::vector<event_copy>, 3> copies_;
};

} // namespace

void run_event_history(void (*add_types)(type_registry&), std::span<const event_subject> subjects,
                       std::uint64_t seed) {
    event_history(add_types, subjects, seed).run();
}

} // namespace phoenix::replication::mirrors
