// The policy of a field: where its value is kept, and what an update guarantees.
//
//   field<counter> hits{policy::request_count};
//   field<std::string> owner{policy::crdt.with_conflicts(conflict_strategy::manual)};
//   field<log<event>> payments{policy::persistent.with_durability(durability_level::replicated).with_factor(2)};
//   field<std::string> page{policy::cache.with_ttl(30s)};
//
// docs/guides/agents.md describes the tiers.
#pragma once

#include <phoenix/config.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace phoenix::replication::agents {

/// The consistency of a field. A later release cannot give the field another tier.
enum class tier : std::uint8_t {
    local,      ///< only in the memory of this process
    crdt,       ///< on as many members as the replication factor, eventually consistent
    persistent, ///< like `crdt`, but an update waits for a disk
    consensus,  ///< on all members, linearizable
    cache,      ///< in the memory of one member and under leases at others; may vanish at any time
};

enum class durability_level : std::uint8_t {
    memory,     ///< an update waits for no disk
    disk,       ///< an update waits for the disk of the replica that applies it
    replicated, ///< an update waits for the disks of as many nodes as the replication factor
};

/// The rule that combines concurrent writes of a plain value. A CRDT merges concurrent changes by its own rules.
///
/// With `semantic`, an update takes time in proportion to the whole value. An item of a list has no identity but its
/// value, so changing it removes it and inserts a new one: keep records that several writers edit in a map.
enum class conflict_strategy : std::uint8_t {
    last_writer,  ///< the write with the latest hybrid time wins
    first_writer, ///< the write with the earliest hybrid time wins
    vector_clock, ///< the causally latest write wins; `semantic` decides between concurrent ones
    semantic,     ///< merges counters, sets, maps and lists (crdt/conflict/semantic.hpp)
    manual,       ///< a person or a program decides (agent_service::resolve())
    custom,       ///< a crdt::conflict::strategy decides, which is given to the field's constructor
};

class policy {
public:
    static constexpr std::size_t factor_max = 9;

    // --- The tiers, with the default settings. `persistent` has the durability `disk`.

    static const policy local;
    static const policy crdt;
    static const policy persistent;
    static const policy consensus;
    static const policy cache;

    // --- Standard policies.

    /// For frequent metrics: crdt, semantic.
    static const policy request_count;
    /// For settings on which all nodes agree: consensus, replicated.
    static const policy configuration;
    /// For temporary results: local, with a TTL of five minutes.
    static const policy cache_data;
    /// For records that must survive a crash: persistent, disk.
    static const policy audit_log;

    /// The default policy: crdt, factor 3, last writer wins, memory, no TTL.
    constexpr policy() noexcept = default;

    /// Sets the number of nodes that keep the field, which are chosen by the agent's id. In the tier `consensus`, it is
    /// the number of voters. A factor above the number of members means all members. Only the number of voters can
    /// change later.
    [[nodiscard]] constexpr policy with_factor(std::size_t nodes) const noexcept {
        policy made = *this;
        made.factor_ = nodes;
        return made;
    }

    /// Keeps the field on all members, so that each of them can use it while it is cut off. The factor then counts only
    /// voters, and the disks of durability_level::replicated. This choice cannot change later.
    [[nodiscard]] constexpr policy on_all_nodes() const noexcept {
        policy made = *this;
        made.is_on_all_nodes_ = true;
        return made;
    }

    [[nodiscard]] constexpr policy with_conflicts(conflict_strategy chosen) const noexcept {
        policy made = *this;
        made.conflicts_ = chosen;
        return made;
    }

    [[nodiscard]] constexpr policy with_durability(durability_level chosen) const noexcept {
        policy made = *this;
        made.durability_ = chosen;
        return made;
    }

    /// Makes the field empty once it has not been written for this long. See field::update().
    [[nodiscard]] constexpr policy with_ttl(std::chrono::milliseconds time) const noexcept {
        policy made = *this;
        made.ttl_ = time;
        return made;
    }

    [[nodiscard]] constexpr tier consistency() const noexcept { return tier_; }

    [[nodiscard]] constexpr std::size_t factor() const noexcept { return factor_; }

    [[nodiscard]] constexpr bool is_on_all_nodes() const noexcept { return is_on_all_nodes_; }

    [[nodiscard]] constexpr conflict_strategy conflicts() const noexcept { return conflicts_; }

    [[nodiscard]] constexpr durability_level durability() const noexcept { return durability_; }

    [[nodiscard]] constexpr std::optional<std::chrono::milliseconds> ttl() const noexcept { return ttl_; }

    friend constexpr bool operator==(const policy&, const policy&) = default;

private:
    constexpr explicit policy(tier chosen) noexcept : tier_(chosen) {}

    tier tier_ = tier::crdt;
    conflict_strategy conflicts_ = conflict_strategy::last_writer;
    durability_level durability_ = durability_level::memory;
    bool is_on_all_nodes_ = false;
    std::size_t factor_ = 3;
    std::optional<std::chrono::milliseconds> ttl_;
};

inline constexpr policy policy::local{tier::local};
inline constexpr policy policy::crdt{tier::crdt};
inline constexpr policy policy::persistent = policy(tier::persistent).with_durability(durability_level::disk);
inline constexpr policy policy::consensus{tier::consensus};
inline constexpr policy policy::cache{tier::cache};

inline constexpr policy policy::request_count = policy::crdt.with_conflicts(conflict_strategy::semantic);
inline constexpr policy policy::configuration =
    policy::consensus.with_durability(durability_level::replicated);
inline constexpr policy policy::cache_data = policy::local.with_ttl(std::chrono::minutes(5));
inline constexpr policy policy::audit_log = policy::persistent;

/// A policy that is not a constant: `field<int> limit{runtime_policy(read_from_settings())}`. If it is impossible,
/// schema::add() throws an error that names the field.
struct runtime_policy {
    explicit runtime_policy(const policy& given) noexcept : chosen(given) {}

    policy chosen;
};

/// These functions return the enumerator's name.
[[nodiscard]] std::string_view to_string(tier value) noexcept;
[[nodiscard]] std::string_view to_string(durability_level value) noexcept;
[[nodiscard]] std::string_view to_string(conflict_strategy value) noexcept;

/// Returns a text such as "local, factor 3, last_writer, memory, TTL 300000 ms".
[[nodiscard]] std::string to_string(const policy& value);

} // namespace phoenix::replication::agents
