// Consistency levels and causal tokens: the guarantees for which a read or a write can wait.
//
//   const auto written = co_await hits.update([](auto counter) { counter.increment(); }, consistency_level::majority);
//   if (!written) { std::cerr << to_string(written); }       // the write stays, and is still sent to the other nodes
//
//   const auto fresh = co_await other.read_barrier(consistency_level::majority);      // on any node
//   if (fresh) { std::cout << hits_there->value(); }       // includes every write that a majority has acknowledged
//
// docs/guides/consistency.md lists the failures that a write survives at each level.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/crdt/version_vector.hpp>
#include <phoenix/replication/result.hpp>

#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication {

// --- Consistency levels: how many nodes must acknowledge a write or a read, and which nodes did.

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
    /// False until the cluster of this node is founded. The levels `majority` and `all` are not met then.
    bool knows_members = true;
};

/// Returns a line for a log, such as "acknowledged by 1; missing 2, 3".
[[nodiscard]] std::string to_string(const acknowledgements& found);

/// The nodes that must acknowledge a write or a read. For `majority` and `all`, only the members count
/// (docs/operating/membership.md), whether linked or not. For the other levels, so do nodes that wait to become members.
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

// --- Causal tokens.

namespace detail {
class token_tracker;
}

/// Names everything that a client has read or written, so the client can move to another node.
///
///   hits.update([](auto counter) { counter.increment(); });
///   const std::string cookie = node.token().to_string();             // after each request of the client
///
///   co_await or_throw(other.reach(causal_token::parse(cookie), 50ms));       // before its next request, on any node
///
/// A token is a version vector. Each start of a node adds an entry to that vector. To keep tokens short, one hash
/// replaces the entries of a node's former incarnations, once all members agree on these entries
/// (docs/guides/consistency.md). A token has a further vector for each shard of a keyspace that its client has used.
///
/// The text has a checksum against accidents, but no signature. A client that forges a token can only weaken its own
/// guarantees, or make its request wait until the timeout. Tokens are values, and belong to no thread.
class causal_token {
public:
    /// The longest text that parse() accepts, in bytes.
    static constexpr std::size_t text_bytes_max = 1024UL * 1024;

    /// The token of a new client. Every node of every cluster has reached it.
    causal_token() noexcept;

    /// Reads a result of to_string(). Throws errc::invalid_token for any other text.
    [[nodiscard]] static causal_token parse(std::string_view text);

    /// Returns a text of letters, digits, `-` and `_`, which is safe in URLs and cookies.
    [[nodiscard]] std::string to_string() const;

    /// Adds everything that `other` names. Throws errc::invalid_token if the tokens are from different clusters.
    void merge(const causal_token& other);

    /// Returns the part that concerns one shard of a keyspace, or the token of a new client if there is none.
    [[nodiscard]] causal_token part(std::uint64_t shard) const;

    /// Replaces that part by a token that a replica of the shard has issued.
    void set_part(std::uint64_t shard, const causal_token& issued);

    friend bool operator==(const causal_token&, const causal_token&) = default;

private:
    friend class detail::token_tracker;

    /// The hash of a vector's entries for the incarnations of `node` below `below`.
    struct former_entries {
        node_id node = 0;
        std::uint64_t below = 0;
        std::uint64_t hash = 0;

        friend std::strong_ordering operator<=>(const former_entries&, const former_entries&) = default;
    };

    /// These two leave out the parts of shards. read() throws crdt::decode_error.
    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static causal_token read(crdt::byte_reader& in);

    /// A hash of the cluster's name; 0 in the token of a new client.
    std::uint64_t cluster_ = 0;
    crdt::version_vector batches_;
    /// Ascending, without duplicates. `batches_` has an entry for each pair of `node` and `below`.
    std::vector<former_entries> former_;
    /// The encoded parts, by a hash of the keyspace and the shard.
    std::map<std::uint64_t, std::vector<std::byte>> parts_;
};

} // namespace phoenix::replication
