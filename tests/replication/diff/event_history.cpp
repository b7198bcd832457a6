#include "event_history.hpp"

#include <phoenix/replication/unstable.hpp>

#include "../../support/test_cluster.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <chrono>
#include <map>
#include <vector>

namespace phoenix::replication::mirrors {

namespace {

using namespace std::chrono_literals;

class event_history : testing::test_cluster {
public:
    event_history(void (*add_types)(type_registry&), std::span<const event_subject> subjects,
                  std::uint64_t seed)
        : test_cluster(seed), subjects_(subjects), random_(seed) {
        for (testing::test_node& each : add_mesh(3)) {
            each.options.members = {1, 2, 3};
            each.options.tuning.delta.buffer_batches_max = 8;
            each.options.tuning.gc.search_interval = 1s;
            each.options.repair.interval = 0s;
            each.types = {};
            add_types(each.types);
        }
        world.run_for(1s);
        for (std::size_t index = 0; index < nodes().size(); ++index) {
            watch(index);
        }
    }

    void run() {
        write(24);
        isolate_one();
        // A fold needs the shares of two former incarnations.
        restart_last();
        restart_last();
        wait_for("a folded counter", [&] { return at(1)->status().gc.folded_objects > 0; });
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
    void watch(std::size_t index) {
        copies_[index].clear();
        for (const event_subject& each : subjects_) {
            copies_[index].push_back(
                each.watch(*nodes()[index], [this](change_kind kind) { ++events_[kind]; }));
        }
    }

    void check() {
        for (std::size_t index = 0; index < nodes().size(); ++index) {
            for (const std::string& line : std::exchange(nodes()[index].said, {})) {
                BOOST_REQUIRE_MESSAGE(line.find("callback failed") == line.npos, line);
            }
            for (std::size_t type = 0; type < subjects_.size(); ++type) {
                // An event may be a few turns late.
                const auto is_equal = [&] {
                    return std::ranges::all_of(keys_, copies_[index][type].is_equal);
                };
                BOOST_REQUIRE_MESSAGE(world.run_until(is_equal, 1ms),
                                      "node " << index + 1 << ", type " << type);
            }
        }
    }

    void wait_for(const char* what, const std::function<bool()>& has_happened) {
        for (int seconds = 0; !has_happened(); ++seconds) {
            BOOST_REQUIRE_MESSAGE(seconds < 120, "expected " << what);
            world.run_for(1s);
        }
        check();
    }

    void write(int rounds) {
        for (; rounds > 0; --rounds) {
            for (const event_subject& each : subjects_) {
                for (int edits = 0; edits < 4; ++edits) {
                    node& writer = *nodes()[random_.below(nodes().size())];
                    each.edit(writer, keys_[random_.below(keys_.size())], random_, false);
                }
            }
            world.run_for(random_.one_in(4) ? 700ms : 1ms);
            check();
        }
    }

    void isolate_one() {
        const std::size_t index = random_.below(nodes().size());
        const std::uint64_t transfers = nodes()[index]->status().delta.transfers_joined;
        world.isolate(nodes()[index].machine());
        wait_for("a partition", [&] { return nodes()[index].links() == 0; });
        write(12);
        world.rejoin(nodes()[index].machine());
        wait_for("a state transfer",
                 [&] { return nodes()[index]->status().delta.transfers_joined > transfers; });
        write(6);
    }

    void restart_last() {
        world.run_for(15s);
        at(3)->open<counter>(keys_[0]).update([](auto count) { count.increment(); });
        world.run_for(1s);
        restart(at(3));
        await([&] { return at(3).is_running(); }, 1s);
        watch(2);
        wait_for("a loaded node", [&] { return !at(3)->is_loading(); });
    }

    /// The new subscribers begin with corrupt states. Only a replacement can take the wrong writes back.
    void corrupt() {
        world.run_for(15s);
        at(1)->admin().repair_now();
        world.run_for(3s);
        for (const event_subject& each : subjects_) {
            each.edit(*at(1), keys_[0], random_, true);
        }
        watch(0);
        world.run_for(1ms);
        const std::size_t changes = events_[change_kind::changed];
        const std::uint64_t repaired = at(1)->status().convergence.repaired;
        at(1)->admin().repair_now();
        wait_for("repairs", [&] {
            return at(1).has_said("changed by itself") && at(1)->status().convergence.repaired > repaired;
        });
        world.run_for(3s);
        BOOST_TEST(events_[change_kind::changed] > changes);
    }

    void remove_all() {
        world.run_for(1s);
        const std::uint64_t collected = at(2)->status().gc.collected_objects;
        object_store& objects = unstable::objects(*at(1));
        for (std::size_t index = 0; (index = objects.table().find_present(index)) != no_index; ++index) {
            objects.remove(index);
        }
        wait_for("erased objects", [&] { return at(2)->status().gc.collected_objects > collected + 10; });
    }

    const std::array<std::string, 2> keys_{"a", "b"};
    const std::span<const event_subject> subjects_;
    crdt::laws::random_source random_;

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
