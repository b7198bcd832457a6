// Three peers write the same key and set its deadline, the time at which it expires. The tests run random sequences of
// such steps, and compare the peers' states with a model that records every write.
#include <phoenix/crdt/laws.hpp>

#include <resp/keyspace/redis_value.hpp>

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdlib>
#include <random>
#include <string>
#include <utility>
#include <vector>

namespace resp {

BOOST_AUTO_TEST_SUITE(deadlines_of_keys)

namespace {

enum class kind : std::uint8_t { set, set_with_deadline, append, incr, sadd, del, expire, persist, count };

/// A set of writes, as a bit mask: bit `i` stands for the write with index `i`.
using write_set = std::uint64_t;

struct write {
    kind what = kind::set;
    std::size_t node = 0;
    /// The writes that `node` had joined before it made this write.
    write_set seen = 0;
    /// The earlier writes whose content this write removed.
    write_set removed = 0;
    bool adds = false;
    bool is_string = false;
    /// The renewals and the spares that this write removed, and the strings that it covers.
    write_set replaced = 0;
    write_set replaced_spares = 0;
    write_set covered = 0;
    bool renews = false;
    bool leaves_spare = false;
    unix_milliseconds deadline = never;
    redis_value delta;
};

struct view {
    write_set content = 0;
    unix_milliseconds deadline = never;
    write_set renewals = 0;
    write_set spares = 0;
    write_set covered = 0;

    [[nodiscard]] bool is_alive(unix_milliseconds now) const noexcept {
        return content != 0 && deadline > now;
    }
};

class history {
public:
    explicit history(std::uint64_t seed) : random_(seed) {}

    void run(int steps) {
        for (; steps > 0; --steps) {
            const std::size_t node = random_.below(nodes);
            if (const std::uint64_t what = random_.below(10); what < 5) {
                write_at(node, static_cast<kind>(random_.below(static_cast<std::uint64_t>(kind::count))));
            } else if (what < 9) {
                receive(node, random_.below(nodes));
            } else {
                ++now_;
            }
            check(node);
        }
        join_all();
    }

    void join_all() {
        for (std::size_t to = 0; to < nodes; ++to) {
            for (std::size_t from = 0; from < nodes; ++from) {
                while (receive(to, from)) {
                }
            }
            check(to);
        }
        BOOST_TEST((states_[0] == states_[1] && states_[1] == states_[2]));
        BOOST_TEST((crdt::encode(states_[0]) == crdt::encode(states_[1])));
    }

    void write_at(std::size_t node, kind what) {
        // APPEND keeps the deadline that the writing node sees. If that node lacks earlier writes, the model cannot
        // predict the deadline, so the test reads it from the node's state.
        view before = expected(joined_[node]);
        before.deadline = states_[node].deadline();
        const bool is_alive = before.is_alive(now_);
        if (writes_.size() == 64 ||
            (!is_alive && (what == kind::del || what == kind::expire || what == kind::persist))) {
            return;
        }
        write made;
        made.what = what;
        made.node = node;
        made.seen = joined_[node];
        const unix_milliseconds deadline = now_ + 1 + random_.below(4);
        const crdt::timestamp time{random_.below(4), 0};
        const std::string name = std::to_string(writes_.size());
        states_[node].edit(replicas[node], made.delta, [&](redis_value::editor& value) {
            if (what != kind::set && what != kind::set_with_deadline && !is_alive) {
                value.start_anew();
            }
            switch (what) {
            case kind::set:
                value.set_string(name, time);
                break;
            case kind::set_with_deadline:
                value.set_string(name, time, nullptr, deadline);
                break;
            case kind::append:
                value.rewrite_string(name, time);
                break;
            case kind::incr:
                BOOST_TEST_REQUIRE(value.count(1));
                break;
            case kind::sadd:
                value.add_member(name);
                break;
            case kind::del:
                value.remove();
                break;
            case kind::expire:
                value.set_deadline(deadline);
                break;
            default:
                value.set_deadline(never);
                break;
            }
        });
        made.is_string = what == kind::set || what == kind::set_with_deadline || what == kind::append;
        const bool clears = made.is_string || what == kind::del || !is_alive;
        made.removed = clears ? before.content : 0;
        made.adds = made.is_string || what == kind::incr || what == kind::sadd;
        made.renews = what == kind::expire || what == kind::persist || (!is_alive && !made.is_string);
        made.replaced = clears || made.renews ? before.renewals : 0;
        made.replaced_spares = clears ? before.spares : 0;
        made.covered = clears ? 0 : before.content | before.covered;
        if (what == kind::set_with_deadline || what == kind::expire) {
            made.deadline = deadline;
        } else if (made.adds && what != kind::set && is_alive) {
            made.deadline = before.deadline;
            made.leaves_spare = !made.is_string && made.deadline != never;
        }
        writes_.push_back(made);
        joined_[node] |= write_set{1} << (writes_.size() - 1);
    }

    /// Delivers one write of node `from` to node `to`: the oldest that `to` lacks. Returns false if there is none.
    bool receive(std::size_t to, std::size_t from) {
        for (std::size_t i = 0; i < writes_.size(); ++i) {
            if (writes_[i].node == from && (joined_[to] >> i & 1) == 0) {
                states_[to].join(crdt::decode<redis_value>(crdt::encode(writes_[i].delta)));
                joined_[to] |= write_set{1} << i;
                return true;
            }
        }
        return false;
    }

private:
    static constexpr std::size_t nodes = 3;

    /// Applies the rules of deadlines.hpp.
    [[nodiscard]] view expected(write_set joined) const {
        view made;
        write_set removed = 0;
        write_set replaced = 0;
        write_set replaced_spares = 0;
        std::array<bool, nodes> has_later_spare{};
        unix_milliseconds latest = 0;
        unix_milliseconds latest_spare = 0;
        // Backwards, since only later writes affect a write.
        for (std::size_t i = writes_.size(); i-- > 0;) {
            const write& each = writes_[i];
            const write_set bit = write_set{1} << i;
            if ((joined & bit) == 0) {
                continue;
            }
            made.content |= each.adds ? bit & ~removed : 0;
            const bool is_renewal = each.renews && (replaced & bit) == 0;
            if (is_renewal || (each.is_string && ((removed | made.covered) & bit) == 0)) {
                latest = std::max(latest, each.deadline);
            }
            if (is_renewal) {
                made.renewals |= bit;
                made.covered |= each.covered;
            }
            if (each.leaves_spare && !std::exchange(has_later_spare[each.node], true) &&
                (replaced_spares & bit) == 0) {
                made.spares |= bit;
                latest_spare = std::max(latest_spare, each.deadline);
            }
            removed |= each.removed;
            replaced |= each.replaced;
            replaced_spares |= each.replaced_spares;
        }
        made.deadline = latest > 0 ? latest : latest_spare > 0 ? latest_spare : never;
        return made;
    }

    /// True if the set `joined` is causally complete: with each write, it contains all writes that the writer had seen.
    /// If a write is missing, the content that this write removed may still be visible.
    [[nodiscard]] bool is_complete(write_set joined) const {
        for (std::size_t i = 0; i < writes_.size(); ++i) {
            if ((joined >> i & 1) != 0 && (writes_[i].seen & ~joined) != 0) {
                return false;
            }
        }
        return true;
    }

    void check(std::size_t node) const {
        if (!is_complete(joined_[node])) {
            return;
        }
        const view right = expected(joined_[node]);
        const redis_value& state = states_[node];
        BOOST_TEST((state.types() > 0) == (right.content != 0));
        if (right.content != 0) {
            BOOST_TEST(state.deadline() == right.deadline);
        }
        std::size_t members = 0;
        for (std::size_t i = 0; i < writes_.size(); ++i) {
            if (writes_[i].what == kind::sadd) {
                const bool stands = (right.content >> i & 1) != 0;
                BOOST_TEST(state.set().contains(std::to_string(i)) == stands);
                members += stands ? 1U : 0U;
            }
        }
        BOOST_TEST(state.set().size() == members);
    }

    static constexpr std::array<crdt::replica_id, nodes> replicas{{{1, 10}, {2, 20}, {3, 30}}};

    crdt::laws::random_source random_;
    unix_milliseconds now_ = 1;
    std::array<redis_value, nodes> states_;
    std::array<write_set, nodes> joined_{};
    std::vector<write> writes_;
};

} // namespace

BOOST_AUTO_TEST_CASE(append_keeps_the_deadline_known_to_the_node_that_executes_it) {
    history steps(1);
    steps.write_at(2, kind::set);
    steps.write_at(2, kind::set);
    steps.receive(0, 2);
    steps.receive(0, 2);
    steps.write_at(0, kind::set_with_deadline);
    // Node 1 lacks the second SET, which removes the first string. So on node 1, the first string still exists and
    // keeps the key from expiring.
    steps.receive(1, 2);
    steps.receive(1, 0);
    steps.write_at(1, kind::append);
    steps.join_all();
}

BOOST_AUTO_TEST_CASE(random_histories_match_the_model) {
    const char* const given = std::getenv("PHOENIX_TEST_SEED");
    const std::uint64_t first = given != nullptr ? std::stoull(given) : std::random_device()();
    for (std::uint64_t seed = first; seed < first + (given != nullptr ? 1 : 5000); ++seed) {
        BOOST_TEST_CONTEXT("PHOENIX_TEST_SEED=" << seed) {
            history(seed).run(4 + static_cast<int>(seed % 25));
        }
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace resp
