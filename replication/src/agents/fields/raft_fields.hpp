// The state of the Raft group of all fields: the values of the tier `consensus`. An empty field has no record.
//
//   const result<raft::receipt> sent = co_await group.propose(raft_fields::encode(write_command{...}));
//   if (sent.is_ok() && raft_fields::verdict_of(sent) == verdict::accepted) { ... }
//
// The group does not know the types of the fields. A writer computes the new state itself, and the group stores it if
// the field has not changed meanwhile (compare-and-swap). The leader would win every such race, since its proposals
// arrive first. So a node that loses a race gets a turn: for a short time, only that node may write the field.
#pragma once

#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/detail/agents/cell.hpp>
#include <phoenix/replication/raft/group.hpp>
#include <phoenix/replication/raft/kv_store.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

namespace phoenix::replication::agents::detail {

struct raft_field {
    /// The log index of the last write. Unlike the store's revision, it ignores turns, deadlines and times.
    std::uint64_t version = 0;
    /// A hash of the name of the state's type.
    std::uint64_t type = 0;
    /// The encoded state. Invariant: readers see something in it.
    std::vector<std::byte> state;
    /// The nodes that have lost a race, in the order of their turns, and the group's time at which the first turn ends.
    std::vector<node_id> turns;
    std::uint64_t turn_ends = 0;
    /// The latest timestamp that a writer has used for the field.
    crdt::timestamp stamp;
    /// The incarnation under which all nodes write `state`.
    std::uint64_t writer = 0;
    write_times times;
    /// True after an expire_command. An update keeps such a deadline, but not one from the TTL of an earlier release.
    bool is_deadline_chosen = false;

    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static raft_field read(crdt::byte_reader& in);
};

struct write_command {
    std::string_view key;
    node_id node = 0;
    /// The version from which `state` was computed; 0 if the field was empty.
    std::uint64_t version = 0;
    /// In microseconds; 0 for none.
    std::uint64_t ttl = 0;
    std::uint64_t type = 0;
    /// No bytes erase the field.
    std::span<const std::byte> state;
    crdt::timestamp stamp;
    /// The time by which this write lets another node exceed its turn, in microseconds. It is needed on long links.
    std::uint64_t patience = 0;
    std::uint64_t writer = 0;
    /// For write_times; 0 if the write is no modification, and so leaves the deadline as it is.
    std::uint64_t time = 0;
};

struct expire_command {
    std::string_view key;
    /// In microseconds; 0 removes the deadline.
    std::uint64_t ttl = 0;
};

/// See tier_backend::add_times().
struct times_command {
    std::string_view key;
    write_times times;
};

enum class verdict : std::uint8_t {
    accepted,
    outdated, ///< the field has another version
    busy,     ///< it is the turn of another node
    invalid,  ///< this release cannot read the command
    empty,    ///< the field has no value that could get a deadline or times
};

/// An observer of the fields' values. It may read the raft_fields.
class raft_field_observer {
public:
    virtual void written(std::string_view key) = 0;
    /// Called before a field is erased, by a write or at its deadline.
    virtual void erasing(std::string_view key, bool has_expired) = 0;
    /// Called when a snapshot begins to replace all fields.
    virtual void restoring() = 0;

protected:
    ~raft_field_observer() = default;
};

class raft_fields final : public raft::kv_store<raft_field> {
public:
    static constexpr std::chrono::microseconds turn_length = std::chrono::milliseconds(200);

    /// `observer` must outlive this object.
    explicit raft_fields(raft_field_observer& observer)
        : kv_store("fields of agents, version 4"), observer_(observer) {}

    [[nodiscard]] static std::vector<std::byte> encode(const write_command& command);
    [[nodiscard]] static std::vector<std::byte> encode(const expire_command& command);
    [[nodiscard]] static std::vector<std::byte> encode(const times_command& command);

    /// Precondition: the command was committed.
    [[nodiscard]] static verdict verdict_of(const result<raft::receipt>& sent) noexcept;

    [[nodiscard]] std::vector<std::byte> apply(const raft::command& next) override;
    void validate(std::span<const std::byte> data) const override;
    void restore(crdt::byte_reader& in) override;

private:
    [[nodiscard]] verdict execute(const write_command& command, const raft::command& entry);
    [[nodiscard]] verdict execute(const expire_command& command, const raft::command& entry);
    [[nodiscard]] verdict execute(const times_command& command, const raft::command& entry);
    void expire(std::string_view key) override;

    raft_field_observer& observer_;
};

} // namespace phoenix::replication::agents::detail
