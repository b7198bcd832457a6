// One field of one agent on one node: finds the field's present tier, and carries out reads, updates and moves there.
//
// This class does not know the field's type. crdt_slot and value_slot derive from it, and hold the value of the tier
// `local`. The other tiers keep their values elsewhere: `crdt` and `persistent` in a cell of the node's store
// (cell.hpp), `consensus` in the Raft group (raft_fields.hpp), and `cache` in the cache_service.
//
// Every move passes through the cell. Local changes of an earlier epoch are joined into the cell, and the changes in
// the cell are joined into the group's state. After a demotion, the group's state is joined into the cell.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/core/frame_pool.hpp>
#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/agents/conflict.hpp>
#include <phoenix/replication/agents/core/field_definition.hpp>
#include <phoenix/replication/agents/field_status.hpp>
#include <phoenix/replication/agents/update_result.hpp>
#include <phoenix/replication/consistency_level.hpp>

#include <cstddef>
#include <cstdint>
#include <limits>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::agents::detail {

/// Ends a read or an update before it has had any effect. It never reaches the user's code.
struct refusal : std::runtime_error {
    using std::runtime_error::runtime_error;
};

/// The circumstances of a change of a cell.
struct cell_change {
    object_store& store;
    /// The cell before the change; null if there is none.
    const stored_object* before;
    /// In cluster time: see cell::editor::change().
    std::uint64_t now;
    std::uint64_t deadline;
};

/// An update, in the form that each tier needs. The functions may throw `refusal`.
class field_operation : public net::detail::pooled {
public:
    virtual ~field_operation() = default;

    virtual void apply_locally() = 0;
    virtual void apply_to_cell(const cell_change& kind) = 0;
    [[nodiscard]] virtual encoded_state apply_to_raft(encoded_view state, const crdt::replica_id& writer) = 0;

    /// `entry` is empty if the cache has none.
    [[nodiscard]] virtual encoded_state apply_to_cached(encoded_view /*entry*/) { return {}; }

    /// True if the result does not depend on the present value.
    [[nodiscard]] virtual bool is_blind() const noexcept { return false; }
};

/// The place of a field's present value. Valid until the caller is suspended.
struct field_source {
    /// Sources with equal revisions have equal values.
    struct revision {
        tier where = tier::local;
        bool is_empty = true;
        std::uint64_t number = 0;
        /// The last change of the cell, if the value of the tier `consensus` includes changes that are not committed.
        std::uint64_t uncommitted = 0;

        friend bool operator==(const revision&, const revision&) = default;
    };

    revision at;
    /// For the tiers `crdt` and `persistent`.
    const stored_object* object = nullptr;
    /// For the tiers `consensus` and `cache`.
    encoded_view bytes = {};
};

class field_slot {
public:
    field_slot(field_context& context, const field_definition& field, std::string_view agent);
    field_slot(const field_slot&) = delete;
    field_slot& operator=(const field_slot&) = delete;
    virtual ~field_slot();

    /// The key of the field in the store, the group and the cache, such as "worker.settings/7".
    [[nodiscard]] static std::string key_of(std::string_view field, std::string_view agent);

    [[nodiscard]] const std::string& key() const noexcept { return key_; }

    [[nodiscard]] std::string_view agent() const noexcept {
        return std::string_view(key_).substr(field_.name.size() + 1);
    }

    [[nodiscard]] const field_definition& definition() const noexcept { return field_; }

    // --- Updates. Exceptions of the user's function propagate.

    [[nodiscard]] net::task<update_result> update(std::unique_ptr<field_operation> change,
                                                  consistency_level wanted, net::nanoseconds timeout);
    [[nodiscard]] net::task<update_result> invalidate(net::nanoseconds timeout);

    // --- Reads. Tasks throw errc::unavailable.

    /// Returns nothing if locate() must be awaited.
    [[nodiscard]] std::optional<field_source> try_locate(const consistency_level& wanted);

    [[nodiscard]] net::task<field_source> locate(consistency_level wanted, net::nanoseconds timeout);

    /// Returns the value that this node holds, without asking other nodes. Returns nothing if until_held() must be
    /// awaited first.
    [[nodiscard]] std::optional<field_source> held();

    [[nodiscard]] net::task<> until_held(net::monotonic_time deadline);

    /// Throws the error for a stored value that does not have the field's type.
    [[noreturn]] void throw_wrong_type() const;

    // --- Conflicts. Only plain values have them.

    [[nodiscard]] virtual std::optional<field_conflict> conflict(const field_source& /*source*/) {
        return std::nullopt;
    }

    /// Resolves a conflict in favour of one of its writes.
    [[nodiscard]] virtual net::task<update_result> keep(std::uint64_t ticket, std::size_t write,
                                                        net::nanoseconds timeout);

    // --- Moves.

    /// `direction` is `promoting` or `demoting`.
    [[nodiscard]] net::task<update_result> move(tier to, move_phase direction, net::nanoseconds timeout);

    /// Hands this node's changes over to the present tier, and tells the group. Returns false if that must be repeated.
    [[nodiscard]] net::task<bool> confirm_epoch(net::nanoseconds timeout);

    /// True if this node has local changes from an earlier epoch. until_held() hands them over.
    [[nodiscard]] bool has_stranded_changes();

    /// Hands such changes over without waiting. Call this before the slot is destroyed.
    void close() noexcept;

    [[nodiscard]] field_status status();
    [[nodiscard]] std::vector<node_id> replicas();
    [[nodiscard]] net::task<field_status> until_settled(net::nanoseconds timeout);

    // --- For operations.

    [[nodiscard]] node_id node() const noexcept;
    [[nodiscard]] crdt::timestamp stamp();

    /// In the tier `consensus`: true if a cell may hold data that only the tombstones in the group's state keep out.
    [[nodiscard]] bool has_copies() const;

    /// A buffer that all fields of the node share. Its contents last until the next operation.
    [[nodiscard]] crdt::byte_writer& buffer() noexcept;

    /// The writer of changes in the tier `local`. It is used for nothing else, so its dots are unique in the cell.
    [[nodiscard]] const crdt::replica_id& local_writer() const noexcept { return local_writer_; }

    static constexpr const char* wrong_type_advice =
        "the stored value has another type: restore that type or its type_name, or rename the field";

protected:
    [[nodiscard]] crdt::timestamp last_local_change() const;

    /// Returns the local value as a state for the cell.
    [[nodiscard]] virtual encoded_state export_local() = 0;

    /// Replaces the local value by that of a cell; by the empty value if `object` is null.
    virtual void reset_local(const stored_object* object) = 0;

private:
    static constexpr std::uint64_t never = std::numeric_limits<std::uint64_t>::max();

    // field_slot.cpp
    [[nodiscard]] bool is_in_store() const noexcept;
    /// Returns the level at which the policy's durability is met in the present tier.
    [[nodiscard]] consistency_level promised_level() const noexcept;
    [[nodiscard]] bool is_ready();
    [[nodiscard]] net::task<> until_ready(net::monotonic_time deadline);
    [[nodiscard]] net::task<> until_loaded(net::monotonic_time deadline);
    void refresh();
    void find_cell();
    void learn(const tier_epoch& seen) noexcept;
    void check_declaration() const;
    void check_no_level(const consistency_level& wanted) const;
    void check_store() const;
    void expire_local();
    void change_local(field_operation& change);
    /// Returns true if the change has certainly made a delta: see field_host::acknowledge_writes().
    bool change_cell(field_operation& change, bool is_awaited);
    [[nodiscard]] field_source present();
    [[nodiscard]] net::task<update_result> update_cached(field_operation& change,
                                                         net::monotonic_time deadline);
    [[nodiscard]] net::task<update_result> swap_cached(field_operation* change, net::monotonic_time deadline);
    [[nodiscard]] net::task<field_source> fetch(consistency_level wanted, net::monotonic_time deadline);

    // field_slot_errors.cpp
    [[nodiscard]] update_result named(update_result result) const;
    [[nodiscard]] update_result not_on_disk(const acknowledgements& kept) const;
    [[noreturn]] void throw_disputed() const;
    [[noreturn]] void throw_no_levels() const;
    [[noreturn]] void throw_unavailable(const refusal& why) const;
    [[nodiscard]] net::nanoseconds time_left(net::monotonic_time deadline) const noexcept;
    /// Returns the result of an update that was applied, and whose level `waiting` awaits.
    [[nodiscard]] static net::task<update_result> until_level(net::task<acknowledgements> waiting);
    /// Turns an error of `work` into a refusal. Cancellation propagates.
    [[nodiscard]] static net::task<> or_refuse(net::task<> work);

    // field_slot_raft.cpp
    [[nodiscard]] bool has_enough_voters() const noexcept;
    [[nodiscard]] net::task<> until_enough_voters(net::monotonic_time deadline);
    [[nodiscard]] net::task<> catch_up(net::monotonic_time deadline);
    /// True if an earlier release may have left the field's value in a cell that this node has not loaded yet.
    [[nodiscard]] bool may_lack_cell() const;
    [[nodiscard]] field_source raft_source() const;
    [[nodiscard]] crdt::timestamp next_agreed_stamp();
    void mark_as_agreed();
    [[nodiscard]] std::optional<encoded_state> with_late_changes(encoded_view agreed);
    [[nodiscard]] std::vector<std::byte> write_command_for(field_operation* change);
    /// Without `change`, commits only the late changes. Returns nothing if the field has left the tier.
    [[nodiscard]] net::task<std::optional<update_result>>
    update_raft(field_operation* change, consistency_level wanted, net::monotonic_time deadline);
    [[nodiscard]] net::task<> commit_late_changes(net::monotonic_time deadline);

    // field_slot_moves.cpp
    void adopt_epoch();
    void choose_local_writer() noexcept;
    void join_into_cell(encoded_view state, const std::optional<tier_epoch>& mark);
    void seed_cell();
    void check_move(tier to);

    field_context& context_;
    const field_definition& field_;
    const std::string key_;

    /// The latest epoch that the cell or the group has shown. Until `is_recorded_`, it has the declared tier.
    tier_epoch epoch_;
    bool is_recorded_ = false;
    /// False from a change of `epoch_` until adopt_epoch().
    bool is_adopted_ = true;
    /// The value of raft_fields::moves() at the last refresh().
    std::uint64_t seen_moves_ = 0;

    /// The cell as of the last refresh(): null if there is none. Valid until the store changes.
    const stored_object* object_ = nullptr;
    std::size_t index_ = no_index;
    std::uint64_t seen_change_ = 0;
    cell_type::summary summary_{std::nullopt, never};
    /// The group's state is known to contain the cell as it was after this change.
    std::uint64_t committed_change_ = 0;
    /// The latest timestamp in the state that an update of the tier `consensus` is computing.
    crdt::timestamp raft_stamp_;

    crdt::replica_id local_writer_;
    std::uint64_t local_revision_ = 0;
    bool has_local_changes_ = false;
    net::monotonic_time local_changed_at_;
    net::monotonic_time local_deadline_ = net::no_deadline;

    /// The bytes to which a source refers if no tier keeps them.
    encoded_state scratch_;
    /// Lets one update at a time compete for the tier `consensus`.
    net::semaphore writing_{1};
};

} // namespace phoenix::replication::agents::detail
