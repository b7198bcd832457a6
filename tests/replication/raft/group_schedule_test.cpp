// Runs 100 random schedules, or 30 under AddressSanitizer. Each schedule uses a Raft group with 3 to 7 members.
// `PHOENIX_TEST_CASES=100000` runs more schedules. `PHOENIX_TEST_SEED=<seed> PHOENIX_TEST_CASES=1` repeats one.
//
// Messages are lost, repeated and reordered. Links are cut in one direction or both, clocks run at different speeds,
// writes become durable late, processes crash, and membership changes. After each step, `group_lab` checks the safety
// properties. When the faults have ended, the group must elect a leader and commit a proposal.
#include <phoenix/config.hpp>

#include "../from_environment.hpp"
#include "group_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <map>
#include <random>
#include <set>
#include <string>
#include <utility>

namespace phoenix::replication::raft::testing {

BOOST_AUTO_TEST_SUITE(raft_schedules)

namespace {

using namespace std::chrono_literals;

struct schedule_counts {
    std::uint64_t elections = 0;
    std::uint64_t commands = 0;
    std::uint64_t reads = 0;
    std::uint64_t crashes = 0;
    std::uint64_t snapshots = 0;
    std::uint64_t changes = 0;
    std::uint64_t slowest_leader = 0;
};

class schedule {
public:
    schedule(std::uint64_t seed, schedule_counts& counts)
        : random_(seed), counts_(counts), size_(3 + 2 * below(3)), lab_(first_members(), options(), seed),
          crash_rate_(1 + below(8)) {
        for (auto& [node, each] : lab_.hosts) {
            speeds_[node] = 1000 + static_cast<std::int64_t>(below(41)) - 20;
        }
    }

    std::string run() {
        for (int steps = 0; steps < 10000 && lab_.wrong.empty(); ++steps) {
            step();
        }
        if (lab_.wrong.empty()) {
            heal();
        }
        return lab_.wrong;
    }

private:
    std::uint64_t below(std::uint64_t end) { return random_() % end; }

    [[nodiscard]] configuration first_members() const {
        std::vector<node_id> all;
        for (node_id node = 1; node <= size_; ++node) {
            all.push_back(node);
        }
        return members(all);
    }

    raft_options options() {
        raft_options settings;
        settings.trailing_entries = 5;
        settings.in_flight_messages_max = 4;
        // Half of the groups send each entry in a message of its own.
        settings.append_bytes_max = below(2) == 0 ? 1 : 200;
        settings.in_flight_bytes_max = 800;
        settings.quiet_after = 300ms;
        settings.uses_leases = below(2) == 0;
        return settings;
    }

    lab_member& any() {
        return std::next(lab_.hosts.begin(), static_cast<std::ptrdiff_t>(below(lab_.hosts.size())))->second;
    }

    lab_member* any_running() {
        lab_member& chosen = any();
        return chosen.core ? &chosen : nullptr;
    }

    void advance(net::nanoseconds time) {
        for (auto& [node, each] : lab_.hosts) {
            each.now += time * speeds_[node] / 1000;
            if (each.core && each.core->next_tick() <= each.now) {
                lab_.turn(each);
            }
        }
    }

    void deliver_one() {
        if (lab_.network.empty()) {
            return;
        }
        // Usually the oldest message, sometimes a later one.
        const std::uint64_t at = below(10) == 0 ? below(lab_.network.size()) : 0;
        const message next = lab_.network[at];
        const std::uint64_t luck = below(100);
        if (luck >= 2) {
            lab_.network.erase(lab_.network.begin() + static_cast<std::ptrdiff_t>(at));
        }
        const bool is_lost = luck > 95 || cuts_.contains({next.from.node, next.to.node});
        if (!is_lost) {
            lab_.deliver(next);
            if (lab_member& to = lab_.at(next.to.node); to.core) {
                lab_.turn(to);
            }
        }
    }

    void change_members() {
        lab_member* const chosen = any_running();
        if (chosen == nullptr || chosen->core->leading() == nullptr) {
            return;
        }
        std::vector<node_id> voters;
        std::vector<node_id> learners;
        for (node_id node = 1; node <= size_; ++node) {
            const std::uint64_t luck = below(10);
            if (luck < 7) {
                voters.push_back(node);
            } else if (luck < 9) {
                learners.push_back(node);
            }
        }
        if (voters.size() >= 2) {
            chosen->core->change(chosen->now, ++ids_, members(voters, learners));
            lab_.turn(*chosen);
            ++counts_.changes;
        }
    }

    void step() {
        const std::uint64_t luck = below(1000);
        if (luck < 600) {
            deliver_one();
        } else if (luck < 720) {
            lab_member& chosen = any();
            if (!chosen.writes.empty()) {
                lab_.complete_write(chosen);
            }
        } else if (luck < 850) {
            advance(std::chrono::milliseconds(1 + below(10)));
        } else if (luck < 910) {
            if (lab_member* const chosen = any_running()) {
                const std::string text = "c" + std::to_string(++ids_);
                chosen->core->propose(chosen->now, {ids_, first_group_kind,
                                                    shared_bytes::copy_of(std::as_bytes(std::span(text)))});
                lab_.turn(*chosen);
            }
        } else if (luck < 947) {
            if (lab_member* const chosen = any_running()) {
                lab_.read(*chosen, ++ids_);
                lab_.turn(*chosen);
            }
        } else if (luck < 950) {
            if (lab_member* const chosen = any_running()) {
                if (below(12) < crash_rate_) {
                    lab_.crash(*chosen, below(3));
                    ++counts_.crashes;
                }
            }
        } else if (luck < 970) {
            if (lab_member& chosen = any(); !chosen.core) {
                lab_.start(chosen);
            }
        } else if (luck < 975) {
            if (below(3) == 0) {
                cuts_.emplace(1 + below(size_), 1 + below(size_));
            }
        } else if (luck < 982) {
            cuts_.clear();
        } else if (luck < 986) {
            if (lab_member* const chosen = any_running()) {
                lab_.take_snapshot(*chosen);
            }
        } else if (luck < 990) {
            if (!lab_.snapshots.empty()) {
                const pending_snapshot next = lab_.snapshots.front();
                lab_.snapshots.pop_front();
                lab_.deliver(next);
                ++counts_.snapshots;
            }
        } else if (luck < 993) {
            change_members();
        } else if (luck < 995) {
            if (lab_member* const chosen = any_running()) {
                chosen->core->transfer(chosen->now, any().id.node);
                lab_.turn(*chosen);
            }
        } else if (luck < 997) {
            if (lab_member* const chosen = any_running()) {
                chosen->core->lost(chosen->now, any().id);
                lab_.turn(*chosen);
            }
        } else {
            // Simulates a process that was suspended: its clock jumps ahead, while the other clocks do not change.
            lab_member& chosen = any();
            chosen.now += std::chrono::milliseconds(below(1000));
        }
    }

    const lab_member* leader() {
        for (const auto& [node, each] : lab_.hosts) {
            if (each.core->leading() != nullptr && each.core->log().committed() == each.core->log().last()) {
                return &each;
            }
        }
        return nullptr;
    }

    void heal() {
        cuts_.clear();
        for (auto& [node, each] : lab_.hosts) {
            if (!each.core) {
                lab_.start(each);
            }
            for (auto& [other, unused] : lab_.hosts) {
                each.core->lost(each.now, {node_id(other), 1});
            }
        }
        const auto is_done = [&] {
            const lab_member* const first = leader();
            return first != nullptr &&
                   std::ranges::all_of(first->core->log().members().all(), [&](const member& each) {
                       return lab_.at(each.id.node).applied == first->core->log().last();
                   });
        };
        std::uint64_t waited = 0;
        for (; !is_done() && lab_.wrong.empty(); ++waited) {
            advance(10ms);
            lab_.settle();
            if (waited > 1000) {
                lab_.fail("no leader within 10 s after all faults had ended");
            }
        }
        counts_.slowest_leader = std::max(counts_.slowest_leader, waited * 10);
        if (const lab_member* const first = leader()) {
            counts_.elections += first->core->vote().term.value;
            counts_.commands += first->applied.value;
        }
        counts_.reads += lab_.reads.size();
        if (!lab_.unreliable.empty()) {
            lab_.fail("node " + std::to_string(lab_.unreliable.front().node) +
                      " was blamed for lost entries");
        }
    }

    std::mt19937_64 random_;
    schedule_counts& counts_;
    const std::uint64_t size_;
    group_lab lab_;
    /// Varies between schedules, since some bugs appear only if leaders fail often.
    std::uint64_t crash_rate_;
    std::map<std::uint64_t, std::int64_t> speeds_;
    std::set<std::pair<std::uint64_t, std::uint64_t>> cuts_;
    std::uint64_t ids_ = 0;
};

} // namespace

BOOST_AUTO_TEST_CASE(random_schedules_keep_all_members_consistent) {
    const std::uint64_t first = replication::testing::from_environment("PHOENIX_TEST_SEED", 1);
    const std::uint64_t cases =
        replication::testing::from_environment("PHOENIX_TEST_CASES", PHOENIX_UNDER_ASAN ? 30 : 100);
    schedule_counts counts;
    for (std::uint64_t seed = first; seed < first + cases; ++seed) {
        const std::string wrong = schedule(seed, counts).run();
        BOOST_TEST(wrong == "", "seed " << seed << ": " << wrong);
    }
    BOOST_TEST_MESSAGE("elections " << counts.elections << ", entries " << counts.commands << ", reads "
                                    << counts.reads << ", crashes " << counts.crashes << ", snapshots "
                                    << counts.snapshots << ", changes " << counts.changes
                                    << ", slowest leader after faults " << counts.slowest_leader << " ms");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing
