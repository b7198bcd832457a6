// The state of the Raft group of all fields: the values of the tier `consensus`, and the epoch of each field that has
// moved.
//
//   const result<raft::receipt> sent = co_await group.propose(raft_fields::encode(write_command{...}));
//   if (sent.is_ok() && raft_fields::verdict_of(sent) == verdict::accepted) { ... }
//
// The group does not know the types of the fields. A writer computes the new state itself, and the group stores it if
// the field has not changed meanwhile (compare-and-swap). The leader would win every such race, since its proposals
// arrive first. So a node that loses a race gets a turn: for a short time, only that node may write the field.
//
// A field that has been emptied is forgotten in two stages, and all members confirm each of them like a move:
//
// 1. `removed`: the field returns to its declared tier, and the members join the group's tombstones into their cells.
//    Afterwards, no copy outside the store has removed data. A field that has never had such copies skips this stage.
// 2. `forgotten`: the members replace the marks of their cells by tombstones. Afterwards, the group erases the field.
//
// A write or a move ends this at any point. It begins a new generation, whose marks exceed those tombstones.
#pragma once

#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/agents/core/cell.hpp>
#include <phoenix/replication/raft/group/group.hpp>
#include <phoenix/replication/raft/kv_store.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication::agents::detail {

struct raft_field {
    tier_epoch epoch;
    /// The tier of the previous epoch.
    tier previous = tier::local;
    /// The members that have not confirmed the epoch yet, ascending.
    std::vector<node_id> awaited;
    /// The log index of the last write or move. Unlike the store's revision, it ignores turns and confirmations.
    std::uint64_t version = 0;
    /// A hash of the name of the state's type.
    std::uint64_t type = 0;
    /// The encoded state; empty for bottom. After a demotion, it is kept until all members have confirmed.
    std::vector<std::byte> state;
    /// The nodes that have lost a race, in the order of their turns, and the group's time at which the first turn ends.
    std::vector<node_id> turns;
    std::uint64_t turn_ends = 0;
    /// The latest timestamp that a writer has used for the field.
    crdt::timestamp stamp;
    /// True once a writer has had data of the field in its cell. From then on, the state keeps its tombstones.
    bool has_copies = false;
    /// True if readers see nothing in `state`. Invariant: true unless the epoch is active.
    bool is_empty = true;
    /// The incarnation under which all nodes write `state`; 0 until the first write of an epoch.
    std::uint64_t writer = 0;
    write_times times;
    /// The members that will have to confirm the stage `forgotten`, ascending. Only set in the stage `removed`, and
    /// while a field without a TTL in its policy has a deadline.
    std::vector<node_id> witnesses;

    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static raft_field read(crdt::byte_reader& in);
};

struct write_command {
    std::string_view key;
    node_id node = 0;
    tier_epoch epoch;
    /// The version from which `state` was computed; 0 if the field did not exist.
    std::uint64_t version = 0;
    /// In microseconds; 0 for none.
    std::uint64_t ttl = 0;
    std::uint64_t type = 0;
    std::span<const std::byte> state;
    crdt::timestamp stamp;
    bool has_copies = false;
    /// The time by which this write lets another node exceed its turn, in microseconds. It is needed on long links.
    std::uint64_t patience = 0;
    bool is_empty = false;
    std::uint64_t writer = 0;
    /// For write_times; 0 if the write is no modification.
    std::uint64_t time = 0;
};

struct move_command {
    std::string_view key;
    tier_epoch from;
    tier to = tier::local;
    /// The members that must confirm the new epoch, ascending.
    std::vector<node_id> members;
};

struct confirm_command {
    std::string_view key;
    tier_epoch epoch;
    node_id node = 0;
};

/// Begins to forget a field, unless it has a value in the group.
struct remove_command {
    /// Leads to the declared tier.
    move_command move;
    /// The tombstones in the cell. Ignored for a field in the tier `consensus`.
    std::uint64_t type = 0;
    std::span<const std::byte> state;
};

struct expire_command {
    std::string_view key;
    /// In microseconds; 0 removes the deadline.
    std::uint64_t ttl = 0;
    /// Ascending; empty if the field's policy has a TTL.
    std::vector<node_id> members;
};

enum class verdict : std::uint8_t {
    accepted,
    outdated, ///< the field has another version or epoch
    busy,     ///< it is the turn of another node, or a member has not confirmed the previous move
    invalid,  ///< this release cannot read the command
    empty,    ///< the field has no value that could expire
};

/// An observer of the fields' values. It may read the raft_fields.
class raft_field_observer {
public:
    virtual void written(std::string_view key) = 0;
    /// Called before a field is erased, or emptied at its deadline.
    virtual void expiring(std::string_view key) = 0;
    /// Called when a snapshot begins to replace all fields.
    virtual void restoring() = 0;

protected:
    ~raft_field_observer() = default;
};

class raft_fields final : public raft::kv_store<raft_field> {
public:
    static constexpr std::chrono::microseconds turn_length = std::chrono::milliseconds(200);

    /// `on_move` is called with the key of a field whose epoch may have changed. It may only use moving().
    explicit raft_fields(std::function<void(std::string_view)> on_move)
        : kv_store("fields of agents, version 3"), on_move_(std::move(on_move)) {}

    [[nodiscard]] static std::vector<std::byte> encode(const write_command& command);
    [[nodiscard]] static std::vector<std::byte> encode(const move_command& command);
    [[nodiscard]] static std::vector<std::byte> encode(const confirm_command& command);
    [[nodiscard]] static std::vector<std::byte> encode(const remove_command& command);
    [[nodiscard]] static std::vector<std::byte> encode(const expire_command& command);

    /// Precondition: the command was committed.
    [[nodiscard]] static verdict verdict_of(const result<raft::receipt>& sent) noexcept;

    /// Like find(), but also returns null for a field whose policy has a TTL. Such a field must not decide a slot's
    /// tier, since a slot that is opened later would not see it.
    [[nodiscard]] const raft_field* find_lasting(std::string_view key) const {
        const record* const found = records().find(key);
        return found != nullptr && (!found->deadline || !found->value.witnesses.empty()) ? &found->value
                                                                                         : nullptr;
    }

    /// Sets the only observer, which must outlive this object.
    void set_observer(raft_field_observer& observer) noexcept { observer_ = &observer; }

    /// A number that changes whenever an epoch may have begun.
    [[nodiscard]] std::uint64_t moves() const noexcept { return moves_; }

    /// The keys of the fields that await a confirmation.
    [[nodiscard]] const std::set<std::string, std::less<>>& moving() const noexcept { return moving_; }

    [[nodiscard]] std::vector<std::byte> apply(const raft::command& next) override;
    void validate(std::span<const std::byte> data) const override;
    void restore(crdt::byte_reader& in) override;

private:
    [[nodiscard]] verdict execute(const raft::command& next);
    [[nodiscard]] verdict write(const write_command& command, const raft::command& entry);
    [[nodiscard]] verdict move(const move_command& command, const raft::command& entry);
    [[nodiscard]] verdict confirm(const confirm_command& command, const raft::command& entry);
    [[nodiscard]] verdict remove(const remove_command& command, const raft::command& entry);
    [[nodiscard]] verdict set_expiry(const expire_command& command, const raft::command& entry);
    /// Sets the epoch of a field that a write has changed.
    void continue_epoch(raft_field& field, const write_command& command, raft::log_index index);
    void begin_epoch(std::string_view key, raft_field& field, const tier_epoch& next,
                     std::vector<node_id> awaited);
    /// Begins the stage `forgotten`.
    void forget(std::string_view key, raft_field& field);
    void expire(std::string_view key) override;
    void on_erase(std::string_view key) override;
    void on_restored(const std::string& key, const raft_field& field) override;
    void note_move(std::string_view key);

    /// The keys of the fields with `awaited` members.
    std::set<std::string, std::less<>> moving_;
    std::uint64_t moves_ = 1;
    std::function<void(std::string_view)> on_move_;
    raft_field_observer* observer_ = nullptr;
};

} // namespace phoenix::replication::agents::detail
