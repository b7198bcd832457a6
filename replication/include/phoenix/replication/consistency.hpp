// Consistency levels: how many nodes must acknowledge a write or a read, and which nodes did.
//
//   const auto increment = [](auto counter) { counter.increment(); };
//   const result<acknowledgements> written = co_await hits.update(increment, consistency_level::majority, 50ms);
//   if (!written) { std::cerr << to_string(written); }       // the write stays, and is still sent to the other nodes
//
//   const auto fresh = co_await other.read_barrier(consistency_level::majority, 50ms);      // on any node
//   if (fresh) { std::cout << hits_there->value(); }       // includes every write that a majority has acknowledged
//
// docs/guides/consistency.md lists the failures that a write survives at each level.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/result.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::replication {

/// Identifies the writes that a node made before a call of node::mark().
struct write_mark {
    crdt::replica_id origin;
    std::uint64_t number = 0;
    /// The id of the type whose writes are awaited; 0 for all types.
    std::uint64_t type = 0;
};

/// The members that have acknowledged a write or a read.
struct acknowledgements {
    /// Ids of the members that have acknowledged, ascending. This node may be one of them.
    std::vector<node_id> nodes;
    /// Ids of the members that have not, ascending.
    std::vector<node_id> missing;
    /// The number of ids in `nodes`, not counting this node.
    std::size_t others = 0;
    /// False while this node does not know who the members are. The levels `majority` and `all` are not met then.
    bool knows_members = true;
};

/// Returns a line for a log, such as "acknowledged by 1; missing 2, 3".
[[nodiscard]] std::string to_string(const acknowledgements& found);

/// The nodes that must acknowledge a write or a read. Only members count (docs/operating/membership.md), whether linked
/// or not.
class consistency_level {
public:
    enum class kind : std::uint8_t { local, nodes, others, majority, all };

    /// This node.
    static const consistency_level local;
    /// More than half of the members.
    static const consistency_level majority;
    /// Every member.
    static const consistency_level all;

    /// Returns the level of any `count` members. This node may be one of them.
    [[nodiscard]] static constexpr consistency_level nodes(std::size_t count) noexcept {
        return {kind::nodes, count};
    }

    /// Returns the level of `count` members other than this node.
    [[nodiscard]] static constexpr consistency_level others(std::size_t count) noexcept {
        return {kind::others, count};
    }

    /// Returns the same level, but a node counts only once the write is on its disk. By default, a node counts once it
    /// has joined the write in memory.
    [[nodiscard]] constexpr consistency_level durable() const noexcept {
        consistency_level made = *this;
        made.is_durable_ = true;
        return made;
    }

    [[nodiscard]] constexpr kind which() const noexcept { return kind_; }

    /// The argument of nodes() or others(); 0 for the other levels.
    [[nodiscard]] constexpr std::size_t node_count() const noexcept { return count_; }

    [[nodiscard]] constexpr bool is_durable() const noexcept { return is_durable_; }

    /// True for consistency_level::local, unless it is durable.
    [[nodiscard]] constexpr bool is_local() const noexcept { return kind_ == kind::local && !is_durable_; }

    /// True if the number of required nodes depends on the number of members.
    [[nodiscard]] constexpr bool depends_on_members() const noexcept {
        return kind_ == kind::majority || kind_ == kind::all;
    }

    /// True if this level is met by acknowledgements from `others` other members, and from this node if `has_self`.
    /// `members` includes this node.
    [[nodiscard]] bool is_met_by(bool has_self, std::size_t others, std::size_t members) const noexcept;

    [[nodiscard]] bool is_met_by(const acknowledgements& found) const noexcept;

    /// Returns `found` as a result: `ok` if it meets this level, and otherwise `failure` with errc::level_not_met.
    result<acknowledgements> check(acknowledgements found, outcome failure = outcome::unconfirmed) const;

private:
    constexpr consistency_level(kind of, std::size_t count) noexcept : count_(count), kind_(of) {}

    std::size_t count_;
    kind kind_;
    bool is_durable_ = false;
};

inline constexpr consistency_level consistency_level::local{kind::local, 0};
inline constexpr consistency_level consistency_level::majority{kind::majority, 0};
inline constexpr consistency_level consistency_level::all{kind::all, 0};

} // namespace phoenix::replication
