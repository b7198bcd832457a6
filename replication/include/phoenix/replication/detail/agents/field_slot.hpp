// One field of one agent on one node: passes reads and updates to the backend of the field's tier (tier_backend.hpp).
//
// This class does not know the field's type. crdt_slot and value_slot derive from it, and hold the value of the tier
// `local`.
#pragma once

#include <phoenix/crdt/conflict/strategy.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/detail/frame_pool.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/agents/policy.hpp>
#include <phoenix/replication/call_options.hpp>
#include <phoenix/replication/detail/agents/cell_type.hpp>
#include <phoenix/replication/events.hpp>
#include <phoenix/replication/raft/group.hpp>
#include <phoenix/replication/result.hpp>

#include <chrono>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication::agents::detail {

class field_cell;
class field_slot;
class field_watch;
class tier_backend;
struct field_context;
struct read_floor;

/// A value in the form of crdt::write_value().
using encoded_value = std::string;

/// The call that has written a plain value.
enum class write_kind : std::uint8_t { set, update, resolve };

/// The conversions of a field's plain value, or of its encoded state if it is a CRDT.
struct field_conversion {
    std::string previous_shape;
    std::function<encoded_value(std::string_view)> up;
    std::function<encoded_value(std::string_view)> down;

    /// Like `down`, but throws `refusal` if the previous version cannot express the value.
    [[nodiscard]] encoded_value down_exactly(std::string_view latest) const;
};

/// The type and the strategy of a field, in terms of bytes.
struct value_rules {
    std::uint32_t version = 1;
    std::optional<field_conversion> conversion;
    // --- Only for a plain value.
    /// The values of written_value::type for the two versions. The second is 0 without a conversion.
    std::uint64_t type = 0;
    std::uint64_t previous_type = 0;
    conflict_strategy kind = conflict_strategy::last_writer;
    /// True if the type is crdt::conflict::value.
    bool has_semantics = false;
    /// Used for all kinds but `last_writer`, `first_writer` and `manual`.
    crdt::conflict::strategy<encoded_value> strategy;
    /// At most one of these is true, and only in the tiers with concurrent writes. See value_register.hpp.
    bool is_merged = false;
    bool keeps_history = false;
    /// The default value of the type.
    encoded_value initial;
    /// Returns a value as readable text.
    std::function<std::string(const encoded_value&)> show;

    /// True if the strategy may leave a conflict unresolved.
    [[nodiscard]] bool may_conflict() const noexcept {
        return is_merged || (keeps_history && kind != conflict_strategy::first_writer);
    }
};

/// Everything that a node knows about one field of one kind of agent. schema::add() creates it.
struct field_definition {
    /// The kind of the agent and the name of the member, such as "worker.settings".
    std::string name;
    /// The position among all fields of the schema.
    std::size_t index = 0;
    policy declared;
    /// The name of the field's C++ type (reflection.hpp).
    std::string type;
    /// The name and the shape in the format_catalog.
    std::string format;
    std::string shape;
    /// The type of the field's cells, and its entry in the node's type registry. The tier `consensus` uses both, too.
    std::unique_ptr<const cell_type> cells;
    const object_type* stored = nullptr;
    value_rules values;
    std::unique_ptr<field_slot> (*make_slot)(field_context&, const field_definition&,
                                             std::string key) = nullptr;

    /// True in the tiers that keep their values in cells.
    [[nodiscard]] bool has_cells() const noexcept {
        return declared.consistency() == tier::crdt || declared.consistency() == tier::persistent;
    }
};

/// Ends a read or an update before it has had any effect. It never reaches the user's code.
struct refusal : std::runtime_error {
    refusal(std::error_code code, const std::string& reason) : runtime_error(reason), error(code) {}

    std::error_code error;
};

/// The circumstances of a change of a cell.
struct cell_change {
    object_store& store;
    /// The cell before the change; null if there is none.
    const stored_object* before;
    /// In cluster time: see cell::editor::change().
    std::uint64_t now;
    std::uint64_t deadline;
    write_time time = {};
};

/// An update of a cell, in the form in which a replica gets it from another node.
struct cell_edit {
    static constexpr bool is_memberwise = true;

    enum class action : std::uint8_t {
        none,
        operations, ///< each part is an operation of the CRDT; an empty one stands for remove_all()
        delta,      ///< the part is a delta of the CRDT, made under the replica's identity
        value,      ///< the part is a plain value, in the form of a cache entry
        remove,
        deadline, ///< the part is the new deadline
    };

    action what = action::none;
    std::vector<std::string> parts = {};
    /// For a plain value.
    write_kind kind = write_kind::set;
    /// The sender's time. In operations, the replica replaces it by its own.
    crdt::timestamp stamp = {};
};

/// A cell as it was read from a replica.
struct cell_base {
    const stored_object& cell;
    const crdt::replica_id& copy;
    bool is_expired;
};

/// An update, in the form that each tier needs. The functions may throw `refusal`.
class field_operation : public net::detail::pooled {
public:
    virtual ~field_operation() = default;

    virtual void apply_locally(const crdt::replica_id& writer) = 0;
    virtual void apply_to_cell(const cell_change& context) = 0;
    [[nodiscard]] virtual encoded_state apply_to_raft(encoded_view state, const crdt::replica_id& writer) = 0;

    /// Fills `edit` for a replica. `base` is null at first; the result is false if the operation needs one. After an
    /// exception, `edit` has the changes that are to stay.
    [[nodiscard]] virtual bool describe(cell_edit& /*edit*/, const cell_base* /*base*/) { return true; }

    /// `entry` is empty if the cache has none.
    [[nodiscard]] virtual encoded_state apply_to_cached(encoded_view /*entry*/) { return {}; }

    /// True if the result does not depend on the present value.
    [[nodiscard]] virtual bool is_blind() const noexcept { return false; }

    /// False if the operation is accepted even while the memory is full.
    [[nodiscard]] virtual bool may_add_data() const noexcept { return true; }

    [[nodiscard]] virtual bool is_removal() const noexcept { return false; }

    /// False if the last application has left the value as readers saw it. It then renews no TTL, and leaves the
    /// agent's version as it is. A cell does not rely on this for a CRDT, since it sees the delta.
    bool is_modification = true;
    /// If the outcome in the tier `consensus` is unknown: the proposal that contains the operation.
    raft::operation_id proposal;
    /// Keep the field open while the update lasts, and name the state that its handle has read. Both may be null.
    std::shared_ptr<field_slot> owner;
    std::shared_ptr<read_floor> floor;
};

/// Calls the function of an update. One that consumed its captures would write empty values when it is called again.
template <class Function, class... Arguments>
decltype(auto) call_repeatable(Function& function, Arguments&&... arguments) {
    static_assert(std::invocable<const Function&, Arguments...>,
                  "update() may call its function more than once: remove `mutable`, and copy the captures "
                  "instead of moving them");
    return function(std::forward<Arguments>(arguments)...);
}

template <class Operation>
class shrinking_operation final : public Operation {
public:
    using Operation::Operation;

    [[nodiscard]] bool may_add_data() const noexcept override { return false; }
};

/// The place of a field's present value. Valid until the caller is suspended.
struct field_source {
    /// Sources with equal revisions have equal values.
    struct revision {
        tier where = tier::local;
        bool is_empty = true;
        std::uint64_t number = 0;

        friend bool operator==(const revision&, const revision&) = default;
    };

    revision at;
    /// For the tiers `crdt` and `persistent`.
    const stored_object* object = nullptr;
    /// For the tiers `consensus` and `cache`.
    encoded_view bytes = {};
};

/// Null unless the field is in a keyspace. Each handle has its own: see field_cell::admit().
using shared_floor = std::shared_ptr<read_floor>;

class field_slot {
public:
    /// `key` is a result of key_of() for this field.
    field_slot(field_context& context, const field_definition& field, std::string key);
    field_slot(const field_slot&) = delete;
    field_slot& operator=(const field_slot&) = delete;
    virtual ~field_slot();

    /// The key of the field in the store, the group and the cache, such as "worker.settings/7".
    [[nodiscard]] static std::string key_of(std::string_view field, std::string_view agent);

    [[nodiscard]] static std::string_view field_in(std::string_view key) noexcept {
        return key.substr(0, key.find('/'));
    }

    [[nodiscard]] static std::string_view agent_in(std::string_view key) noexcept {
        return key.substr(key.find('/') + 1);
    }

    [[nodiscard]] const std::string& key() const noexcept { return key_; }

    [[nodiscard]] std::string_view agent() const noexcept {
        return std::string_view(key_).substr(field_.name.size() + 1);
    }

    [[nodiscard]] const field_definition& definition() const noexcept { return field_; }

    [[nodiscard]] tier where() const noexcept { return field_.declared.consistency(); }

    [[nodiscard]] field_context& context() const noexcept { return context_; }

    [[nodiscard]] tier_backend& backend() const noexcept { return *backend_; }

    /// Returns null unless field_definition::has_cells().
    [[nodiscard]] field_cell* find_cell() const noexcept { return cell_; }

    // --- Updates. Exceptions of the user's function propagate.

    [[nodiscard]] net::task<result<raft::operation_id>> update(std::unique_ptr<field_operation> change,
                                                               call_options options);

    /// See field_base::remove().
    [[nodiscard]] net::task<result<raft::operation_id>> remove(const call_options& options);

    /// Throws errc::invalid_options if no call of the field can honour these options.
    void check_options(const call_options& options) const;

    /// Returns the refusal of remove() for the field's type and tier, if there is one.
    [[nodiscard]] result<> check_removable() const;

    /// See field_base::expire_after(). Without `time`, removes the deadline.
    [[nodiscard]] net::task<result<bool>> expire_after(std::optional<std::chrono::microseconds> time,
                                                       call_options options);

    /// See field::acquire().
    [[nodiscard]] net::task<result<>> acquire(std::int64_t amount, call_options options);

    /// Returns the operation for an edit of the field's content, which must outlive it. Throws `refusal`.
    [[nodiscard]] virtual std::unique_ptr<field_operation> operation_for(const cell_edit& edit) = 0;

    /// Puts the key in front of the reason of a failure.
    result<> named(result<> status) const;

    // --- Reads.

    /// Returns the floor for a new handle.
    [[nodiscard]] shared_floor make_floor() const;

    /// Returns nothing if locate() must be awaited.
    [[nodiscard]] std::optional<field_source> try_locate(const call_options& options, read_floor* floor);

    [[nodiscard]] net::task<result<field_source>> locate(call_options options, shared_floor floor = nullptr);

    /// Returns the value that this node holds, without asking other nodes. Returns nothing if a locate() at the level
    /// `local` must be awaited first.
    [[nodiscard]] std::optional<field_source> held(read_floor* floor = nullptr);

    /// True in the tiers whose values converge on all replicas: not in `local` and `cache`.
    [[nodiscard]] bool is_shared() const noexcept { return where() != tier::local && where() != tier::cache; }

    /// Throws the error for a stored value that does not have the field's type.
    [[noreturn]] void throw_wrong_type() const;

    // --- Conflicts. Only plain values have them.

    [[nodiscard]] virtual std::optional<field_conflict> conflict(const field_source& /*source*/) {
        return std::nullopt;
    }

    /// Resolves a conflict in favour of one of its writes.
    [[nodiscard]] virtual net::task<result<raft::operation_id>> keep(std::uint64_t ticket, std::size_t write,
                                                                     call_options options);

    // --- Subscribers (field_watch.hpp).

    [[nodiscard]] bool is_watched() const noexcept { return !watches_.empty(); }

    /// Each watch adds and removes itself.
    [[nodiscard]] std::vector<field_watch*>& watches() noexcept { return watches_; }

    /// Makes the watches look at the field again.
    void schedule_watches();

    /// Passes on the delta of an update in the tier `local`. It has the field's type.
    void report_local(const void* delta);

    // --- For operations.

    [[nodiscard]] node_id node() const noexcept;

    /// Returns a timestamp above those in the field.
    [[nodiscard]] crdt::timestamp stamp();

    /// True if the previous version of the field must still be written.
    [[nodiscard]] bool writes_previous() const noexcept { return field_.values.conversion && is_pending(); }

    /// A buffer that all fields of the node share. Its contents last until the next operation.
    [[nodiscard]] crdt::byte_writer& buffer() noexcept;

    static constexpr const char* wrong_type_advice =
        "the stored value has another type: restore that type or its type_name, or rename the field";

    // --- For the tier `local`.

    virtual void clear_local() = 0;
    [[nodiscard]] virtual bool has_local_value() const = 0;

    /// Estimates the bytes of the derived object and its local value.
    [[nodiscard]] virtual std::size_t local_memory() const = 0;

private:
    [[nodiscard]] bool is_pending() const noexcept;
    /// True while updates must wait for the node to load. Only then does it know the field's cell, and its disputes.
    [[nodiscard]] bool must_load() const noexcept;
    void check_declaration() const;

    field_context& context_;
    const field_definition& field_;
    const std::string key_;
    const std::unique_ptr<tier_backend> backend_;
    field_cell* const cell_;
    std::vector<field_watch*> watches_;
};

} // namespace phoenix::replication::agents::detail
