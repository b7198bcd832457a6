// All objects of one node, by type and key.
//
//   object_store objects(types, self);
//   objects.edit<crdt::or_set<std::string>>("basket", [](auto set) { set.add("tea"); });
//   objects.edit<crdt::pn_counter>("hits", [](auto counter) { counter.increment(3); });
//   objects.read<crdt::or_set<std::string>>("basket").contains("tea");
//
// An object exists from its first change until collect() erases it. Local
// changes are joined into the object's state and into its pending delta. That delta is later sent to other nodes in a
// batch (shard/replicator/replicator.hpp). Deltas from other nodes are joined only into the state. All changes, local and
// remote, are numbered in one sequence, so that a state transfer can be limited to recent changes. References into a
// state are valid until the next change or turn of the event loop. Use only on the thread of its node.
#pragma once

#include <phoenix/crdt/detail/value_limit.hpp>
#include <phoenix/crdt/detail/writer_facts.hpp>
#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/crdt/memory.hpp>
#include <phoenix/crdt/register.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/background.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/detail/store/dot_loans.hpp>
#include <phoenix/replication/detail/store/object_table.hpp>
#include <phoenix/replication/detail/store/plain_changes.hpp>
#include <phoenix/replication/detail/store/provisional_deadlines.hpp>
#include <phoenix/replication/detail/store/store_observers.hpp>
#include <phoenix/replication/detail/store/stored_object.hpp>
#include <phoenix/replication/detail/store/tentative_change.hpp>
#include <phoenix/replication/detail/store/typed_object.hpp>
#include <phoenix/replication/detail/store/wire_versions.hpp>
#include <phoenix/replication/detail/tuning.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/type_registry.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::replication {

class working_set;

/// The watermarks that apply to a join (crdt::watermarked). They must outlive the call.
struct join_marks {
    /// The sender's. The object loses the dots in it that the received state has not seen. May be null.
    const crdt::dot_vector* theirs = nullptr;

    /// The receiver's. The received state creates no dots in them.
    std::span<const crdt::dot_vector* const> own = {};

    [[nodiscard]] bool empty() const noexcept { return theirs == nullptr && own.empty(); }
};

class object_store;

/// An object whose type is a plain_register_state, during one call of object::update().
struct value_place {
    object_store& store;
    const object_type& type;
    std::string_view key;
    /// The argument for object_table::find().
    std::size_t& hint;
    /// The wall time of the call. If the object could expire between a read and a write, old data would start it anew.
    std::uint64_t now;
    /// clear() takes effect only at the end of the call, or a later write in it would lose the object's deadline.
    bool is_cleared = false;
    /// True if the next write is the result of an edit.
    bool is_edit = false;
};

class object_store {
public:
    /// Marks the call of a function that edits an object. Its editor refers to the state and to the pending delta, so
    /// no batch may be closed, and no other editor may change that object. Throws errc::invalid_request for the latter.
    class open_change {
    public:
        open_change(object_store& store, const object_type& type, std::string_view key)
            : store_(store), type_(type), key_(key), outer_(store.open_change_) {
            if (outer_ != nullptr) [[unlikely]] {
                store.expect_closed(type, key);
                was_masked_ = std::exchange(store.facts_.is_masked, false);
            }
            store.open_change_ = this;
        }

        open_change(const open_change&) = delete;
        open_change& operator=(const open_change&) = delete;

        ~open_change() {
            store_.open_change_ = outer_;
            store_.facts_.is_masked = was_masked_;
        }

        /// Set if the change goes through a value_place.
        const value_place* place = nullptr;

    private:
        friend object_store;

        object_store& store_;
        const object_type& type_;
        std::string_view key_;
        const open_change* outer_;
        bool was_masked_ = false;
    };

    /// Marks the call of node::batch(). Its changes are kept together, even if it throws.
    class open_batch {
    public:
        explicit open_batch(object_store& store) noexcept
            // The memory limit must not stop a batch halfway.
            : store_(store), allowed_excess_(store.allow_excess(!store.is_memory_full())) {
            ++store.open_batches_;
        }

        open_batch(const open_batch&) = delete;
        open_batch& operator=(const open_batch&) = delete;

        ~open_batch() {
            --store_.open_batches_;
            store_.allow_excess(allowed_excess_);
            store_.keep_together();
        }

    private:
        object_store& store_;
        bool allowed_excess_;
    };

    /// `types` must outlive the store. `self` is the origin of local changes.
    object_store(const type_registry& types, const crdt::replica_id& self, const store_options& options = {});

    object_store(const object_store&) = delete;
    object_store& operator=(const object_store&) = delete;
    ~object_store();

    [[nodiscard]] const crdt::replica_id& self() const noexcept { return self_; }

    [[nodiscard]] const store_options& options() const noexcept { return options_; }

    [[nodiscard]] const type_registry& types() const noexcept { return types_; }

    /// Returns null if there is no such object. Throws errc::unknown_type if T is not registered.
    template <class T>
    [[nodiscard]] const T* find(std::string_view key) const {
        const stored_object* const found = find_object(types_.at<T>(), key);
        return found != nullptr ? &static_cast<const typed_object<T>&>(use(*found)).state() : nullptr;
    }

    /// Returns the object's state, or the empty state (bottom) if there is no such object.
    template <class T>
    [[nodiscard]] const T& read(std::string_view key) const {
        static const T bottom;
        const T* const found = find<T>(key);
        return found != nullptr ? *found : bottom;
    }

    /// Calls `edit(editor)`. The methods of the editor change the object. Throws errc::stopping, fenced,
    /// storage_full, unsupported_type or limit_exceeded if the node cannot accept a change of this object.
    template <class T, class Edit>
    void edit(std::string_view key, Edit&& edit) {
        const object_type& type = types_.at<T>();
        const open_change editing(*this, type, key);
        change_object<T>(type, key, nullptr, [&](unpacked_object& /*object*/, T& state, T& pending) {
            crdt::edit(state, std::as_const(self_), pending, std::forward<Edit>(edit));
        });
    }

    /// Calls change(state, self), which changes the state and returns its delta:
    /// `change<lap_times>("race", [](auto& times, auto& self) { return times.add(self, 71'300); })`.
    /// If change() throws, the whole state is sent. Throws like edit().
    template <class T, class Change>
    void change(std::string_view key, Change&& change) {
        if constexpr (std::is_void_v<std::invoke_result_t<Change, T&, const crdt::replica_id&>>) {
            static_assert(false, "change() expects a function that returns the delta of its change, as in "
                                 "`return counter.increment(self);`: add `return`, or use edit()");
        } else {
            const object_type& type = types_.at<T>();
            const open_change editing(*this, type, key);
            change_object<T>(type, key, nullptr, [&](unpacked_object& /*object*/, T& state, T& pending) {
                note_pending_state<T>();
                const auto call = [&]() -> decltype(auto) {
                    return std::forward<Change>(change)(state, std::as_const(self_));
                };
                if constexpr (requires { std::remove_cvref_t<Change>::is_exact; }) {
                    pending.join(call());
                } else {
                    detail::join_change(state, pending, call);
                }
            });
        }
    }

    /// Sets the deadline of an object whose type is `expirable`. Throws like edit().
    void expire_at(const object_type& type, std::string_view key, std::uint64_t time);

    /// Throws errc::invalid_request during an open_change or an open_batch. `call` must close a batch.
    void expect_no_open_change(std::string_view call) const {
        if (open_change_ != nullptr || open_batches_ != 0) [[unlikely]] {
            refuse_inside_change(call);
        }
    }

    /// True during an open_change. The flags of its object are then out of date.
    [[nodiscard]] bool has_open_change() const noexcept { return open_change_ != nullptr; }

    /// True if an open_change has cleared this value, which takes effect in the state only at its end.
    [[nodiscard]] bool is_being_cleared(const object_type& type, std::string_view key) const noexcept;

    /// The facts that the types get with each local change. The parts of a node fill them in.
    [[nodiscard]] crdt::detail::writer_facts& facts() noexcept { return facts_; }

    // --- The values of a plain_register_state T. The results are those of edit(), but a packed object stays packed.

    /// False if the three functions below must not be used, since a change might be refused or undone.
    [[nodiscard]] bool allows_plain_changes(std::string_view key) const noexcept {
        return !is_restricted_ && key.size() <= options_.key_bytes_max && !deadlines_.is_recording() &&
               !is_time_provisional();
    }

    /// Returns the visible value, or else Value().
    template <class T, class Value>
    [[nodiscard]] crdt::value_slot<Value> copy_value(const value_place& place) const {
        const stored_object* const found = objects_.find(place.type, place.key, place.hint);
        if (found == nullptr || place.is_cleared || found->is_removed() || found->deadline() <= place.now) {
            if (!place.is_cleared) {
                crdt::detail::expect_no_unloaded_value(&facts_);
            }
            return crdt::value_slot<Value>();
        }
        if (stored_object::state_buffer room; found->is_packed()) {
            if (crdt::byte_reader in(only_payload(*found, room)); in.remaining() > 0) {
                static_cast<void>(crdt::timestamp::read(in));
                return crdt::read_value<crdt::value_slot<Value>>(in);
            }
        }
        const auto& state = typed_object<T>::from(use(*found)).state().value();
        return typename crdt::causal_register_store<Value>::view(state.store(), state.context()).slot();
    }

    template <class T, class Value>
    void set_value(const value_place& place, crdt::detail::stamped<Value>&& written) {
        const std::size_t bytes = crdt::detail::encoded_bytes_min(written.value);
        // A large string is shared with the general delta, and would be copied by adopt_plain_change().
        stored_object* const object = bytes < crdt::large_value_bytes && bytes <= value_limit_.bytes_max
                                          ? find_plain_target(place)
                                          : nullptr;
        if (object != nullptr && !object->is_packed()) [[likely]] {
            if (typed_object<T>::from(*object).state().is_masked()) [[unlikely]] {
                return set_value_generally<T>(place, written);
            }
            plain_change& change = begin_plain_change(*object);
            const notification<typed_object<T>> at_end{*this, static_cast<typed_object<T>&>(*object)};
            const crdt::dot_clock::scope writing(dots_);
            return at_end.object.unrecorded_state().write_plainly(self_, change.writes, change.deadlines,
                                                                  std::move(written));
        }
        if (object != nullptr && bytes < stored_object::packed_bytes_max) {
            payload_.clear();
            written.write(payload_);
            if (rewrite_register(*object, std::nullopt)) {
                return;
            }
            // The lower bound says little about a class with its own write().
            if (payload_.size() > stored_object::packed_bytes_max) {
                payload_ = crdt::byte_writer();
            }
        }
        set_value_generally<T>(place, written);
    }

    /// Does nothing unless value_place::is_cleared.
    template <class T>
    void clear_value(const value_place& place) {
        if (!place.is_cleared) [[likely]] {
            return;
        }
        change_expiring<T>(place.type, place.key, place.hint, place.now, [&](auto& value, auto& delta) {
            value.edit(self_, delta, [](auto editor) { editor.clear(); });
        });
        remove_hidden_value(place);
    }

    /// Makes a local change to a packed object without unpacking it. Calls change(form, clock) with the plain form of
    /// its state (crdt/detail/plain_form.hpp) and the store's dot_clock. The form must stay plain, and its
    /// keep_last_change() must reduce it to the delta. Returns false, without any change, if change() does, or if the
    /// case is not that simple. The caller then uses edit(), which must have the same result.
    template <class T, class Change>
    [[nodiscard]] bool change_packed(const object_type& type, std::string_view key, Change&& change) {
        stored_object* const object = objects_.find(type, key);
        if (object == nullptr || !can_rewrite(*object) || is_watched(*object) || is_restricted_ ||
            key.size() > options_.key_bytes_max) {
            return false;
        }
        stored_object::state_buffer room;
        typename T::plain_form form;
        if (!crdt::detail::read_plain(object->encoded_state(room), form) ||
            !std::forward<Change>(change)(form, dots_)) {
            return false;
        }
        rewritten_.clear();
        crdt::detail::write_plain(rewritten_, form);
        return rewrite_locally(*object);
    }

    /// Joins a received delta. Creates the object if needed, and returns the object's index. If the type is unknown,
    /// adds the type to skipped_types() and returns nothing. Throws crdt::decode_error without changing any object.
    std::optional<std::size_t> join(std::uint64_t type, std::string_view key,
                                    std::span<const std::byte> delta);
    /// Like the overload above, but the object shares large strings with `delta`.
    std::optional<std::size_t> join(std::uint64_t type, std::string_view key, const crdt::byte_rope& delta);

    /// Like the overloads above, for a delta that may have forgotten dots. Observers treat it as a whole state.
    std::optional<std::size_t> join(std::uint64_t type, std::string_view key, const crdt::byte_source& delta,
                                    const join_marks& marks);

    /// Like join(), but for a whole state. Returns the object's index if the state contained anything new.
    std::optional<std::size_t> join_state(std::uint64_t type, std::string_view key,
                                          const crdt::byte_source& state, const join_marks& marks = {});

    /// Joins an empty state from a sender with this watermark. Returns true if the object has lost data.
    bool sweep(std::size_t index, const crdt::dot_vector& theirs);

    /// Replaces an object's state with one from a snapshot or a peer. Creates the object if needed. This counts as a
    /// change made elsewhere. Pending changes are kept. Returns the object's index.
    /// Throws errc::unknown_type or crdt::decode_error without changing anything. Precondition: `state` contains all
    /// writes of this node's current incarnation to the object, except for pending changes.
    std::size_t restore(std::uint64_t type, std::string_view key, std::span<const std::byte> state);

    /// Like the overload above, but takes the state of `copy`, which object_type::create() made and stage() filled.
    std::size_t restore(std::unique_ptr<unpacked_object> copy);

    /// Joins a slice, in the version with the id `type`, into an object outside the store. Returns true if the slice
    /// had anything new. Ignores a slice that `known`, an unpacked object, contains. Throws crdt::decode_error.
    bool stage(unpacked_object& copy, std::uint64_t type, const crdt::byte_source& slice,
               const stored_object* known = nullptr) const;

    /// Like join_state(), for parts of one object that stage() has filled with slices in the version with the id `type`.
    /// They form one change, and each is freed once it is joined. Precondition: there is a part.
    std::optional<std::size_t> join_staged(std::uint64_t type,
                                           std::vector<std::unique_ptr<unpacked_object>> parts,
                                           const join_marks& marks = {});

    /// The size of the parts that wait for join_staged(). Their owners keep it up to date.
    [[nodiscard]] std::size_t& staged_bytes() noexcept { return staged_bytes_; }

    /// Drops an object's tombstones, and other data that only lagging nodes need. Readers see no difference, and this
    /// does not count as a change. `stable` is the object's state (stored_object::write_state) at an earlier moment.
    /// Each member must have joined `stable`. This node must have joined all writes that a member made before that
    /// member joined `stable`. No bytes stand for the current state.
    void compact(std::size_t index, std::span<const std::byte> stable = {});

    /// Returns the ids of the types for which this node has skipped objects or changes, in ascending order. Data is
    /// skipped if its type is not registered here, or if this node's version of the type cannot hold it.
    [[nodiscard]] const std::vector<std::uint64_t>& skipped_types() const noexcept { return skipped_types_; }

    /// Adds a type to skipped_types(). Throws errc::limit_exceeded if there are too many.
    void skip_type(std::uint64_t id);

    /// Selects the version in which each type is sent and stored. If a member lacks that version, changing an object of
    /// the type throws errc::unsupported_type. A change that the version cannot express is undone
    /// (tentative_change.hpp). Call this when the members or the formats have changed.
    void select_versions(const wire_versions::member_search& find_without,
                         const wire_versions::type_filter& is_pending);

    /// Returns the id of the selected version.
    [[nodiscard]] std::uint64_t version_of(const object_type& type) const noexcept {
        return versions_.id_of(type);
    }

    /// Sets the types whose objects some members hash differently, so that is_comparable() is false for them.
    void set_mixed_types(const wire_versions::type_filter& is_mixed);

    /// A number that grows whenever a journal of this store's changes may have gained a version that is no longer selected.
    [[nodiscard]] std::uint64_t outdated_changes() const noexcept { return outdated_changes_; }

    /// True if all members know the type, and hash equal objects of it alike.
    [[nodiscard]] bool is_comparable(const object_type& type) const noexcept;

    /// True if the type is comparable, and its latest version is selected.
    [[nodiscard]] bool is_current_everywhere(const object_type& type) const noexcept;

    /// The limit for each value or element that a local change writes. A mutator that is given a larger one throws
    /// errc::limit_exceeded, and changes nothing.
    [[nodiscard]] const crdt::detail::value_limit& value_limit() const noexcept { return value_limit_; }

    void limit_values(std::uint64_t bytes_max) noexcept { value_limit_.bytes_max = bytes_max; }

    /// Writes the object's pending delta in the selected version (select_versions), and returns that version's id.
    std::uint64_t write_pending(const stored_object& object, crdt::byte_writer& out) const;

    /// Like write_pending(), in the latest version.
    void write_latest_pending(const stored_object& object, crdt::byte_writer& out) const;

    /// Writes the object's whole state in the selected version, and returns that version's id.
    std::uint64_t write_state(const stored_object& object, crdt::byte_writer& out) const;

    /// Writes the object's whole state in the version with this id, which must be a version of the object's type.
    static void write_state(const stored_object& object, std::uint64_t version, crdt::byte_writer& out);

    /// Adds `part` to the object's pending delta, for data that other nodes might otherwise never get. `part` is the
    /// object itself, one of its earlier deltas, or a result of its forgotten().
    void publish(std::size_t index, const stored_object& part);

    /// True if the pending deltas may repeat dots of earlier batches, which a receiver may have forgotten.
    [[nodiscard]] bool has_pending_states() const noexcept { return has_pending_states_; }

    /// Must accompany a change of a T whose delta comes from the program, since that may be a whole state.
    template <class T>
    void note_pending_state() noexcept {
        has_pending_states_ |= crdt::watermarked<T>;
    }

    /// The source of this incarnation's dots.
    [[nodiscard]] crdt::dot_clock& dots() noexcept { return dots_; }

    [[nodiscard]] const crdt::dot_clock& dots() const noexcept { return dots_; }

    /// Must be called whenever all pending changes have gone into batches. Returns the counter that the last of these
    /// announces, which a loan can keep below their dots.
    std::uint64_t close_dots() noexcept { return loans_.close(dots_); }

    /// See dot_loans. `type` is that of the object for which the dots are meant.
    [[nodiscard]] std::uint64_t lend_dots(const object_type& type, net::monotonic_time until) {
        lent_type_ = &type;
        return loans_.lend(dots_, until);
    }

    [[nodiscard]] bool redeem_dots(std::uint64_t floor) noexcept { return loans_.redeem(dots_, floor); }

    /// Drops overdue loans, and makes a pending change if a batch must announce dots. Returns the time for the next call.
    net::monotonic_time serve_loans(net::monotonic_time now) {
        return lent_type_ != nullptr ? expire_loans(now) : net::no_deadline;
    }

    /// The dots of the batches that the node has joined; null in a store that is no node's. `joined` must stay valid.
    [[nodiscard]] const crdt::dot_vector* joined_dots() const noexcept { return joined_dots_; }

    void set_joined_dots(const crdt::dot_vector& joined) noexcept { joined_dots_ = &joined; }

    /// The number of renewals that have arrived after their objects were removed. The store counts those of a
    /// crdt::expiring; a type with deadlines of its own can add to them.
    [[nodiscard]] std::uint64_t late_renewals() const noexcept { return late_renewals_; }

    void note_late_renewal() noexcept { ++late_renewals_; }

    [[nodiscard]] std::size_t pending() const noexcept { return pending_.size(); }

    /// Approximate number of changes in the pending deltas.
    [[nodiscard]] std::size_t pending_changes() const noexcept { return pending_changes_; }

    /// Returns the objects with pending changes, sorted by type id and key; valid until the store is used
    /// in any other way than by write_pending() and settle().
    [[nodiscard]] std::span<stored_object* const> sorted_pending();

    /// Clears an object's pending delta once a batch contains it. Call sweep_pending() afterwards.
    void settle(stored_object& object) noexcept;

    /// Removes from sorted_pending() the objects that were settled.
    void sweep_pending() noexcept;

    /// Makes every other node apply all pending changes in one step. The step also includes any further changes that
    /// are made before the batch is sent. node::batch describes the exceptions.
    void keep_together() noexcept { is_kept_together_ = !pending_.empty(); }

    [[nodiscard]] bool is_kept_together() const noexcept { return is_kept_together_; }

    [[nodiscard]] crdt::hybrid_clock& timestamps() noexcept { return clock_; }

    [[nodiscard]] const crdt::hybrid_clock& timestamps() const noexcept { return clock_; }

    /// Returns a timestamp greater than any that this node has issued or accepted, for types that order writes by time.
    [[nodiscard]] crdt::timestamp stamp() { return stamp_at(wall_time()); }

    [[nodiscard]] crdt::timestamp stamp_at(std::uint64_t wall_us) { return clock_.now(stamp_time(wall_us)); }

    /// Returns the time that timestamps have at this wall time, unless a received one is later.
    [[nodiscard]] std::uint64_t stamp_time(std::uint64_t wall_us) const noexcept {
        return std::min(wall_us + static_cast<std::uint64_t>(stamp_lead_.count()), stamp_limit_us_);
    }

    /// The amount by which timestamps are ahead of the wall time, until that is confirmed (node/early_writes.hpp).
    [[nodiscard]] std::chrono::microseconds& stamp_lead() noexcept { return stamp_lead_; }

    /// Makes stamp() treat later wall times as `wall_us`. An empty value lifts the limit.
    void limit_stamps(std::optional<std::uint64_t> wall_us) noexcept {
        stamp_limit_us_ = wall_us.value_or(~std::uint64_t{0});
    }

    /// Sets the wall time, in microseconds since 1970 UTC: to a fixed value, or to the results of a function.
    void set_wall_time(std::uint64_t wall_us);

    void set_wall_clock(std::function<std::uint64_t()> wall_us) noexcept { wall_us_ = std::move(wall_us); }

    [[nodiscard]] std::uint64_t wall_time() const { return wall_us_(); }

    /// See node_admin::is_time_provisional().
    [[nodiscard]] bool is_time_provisional() const noexcept { return deadlines_.is_time_provisional(); }

    [[nodiscard]] provisional_deadlines& deadlines() noexcept { return deadlines_; }

    /// Continues as a later incarnation of the same node. Precondition: nothing is pending.
    void set_self(const crdt::replica_id& self) noexcept;

    /// Makes local changes throw `why`, such as errc::stopping, until thaw(). Deltas are still joined.
    void freeze(errc why) noexcept;
    void thaw() noexcept;

    [[nodiscard]] bool is_frozen() const noexcept { return frozen_by_.has_value(); }

    /// Throws the error of freeze(), if there is one, with a message that begins with `prefix`.
    void check_unfrozen(std::string_view prefix) const;

    /// Set until the node has read its directory. Meanwhile, local changes and check_read() throw errc::not_ready.
    void set_unread(bool is_unread) noexcept;

    [[nodiscard]] bool is_unread() const noexcept { return is_unread_; }

    /// Call this before a read on behalf of the program. The recovery itself reads, too, so find() does not check.
    void check_read() const {
        if (is_unread_) [[unlikely]] {
            refuse_early_call();
        }
    }

    /// While this is set, changing objects throws errc::storage_full, except for types with durability::memory.
    void set_disk_full(bool is_full) noexcept;

    [[nodiscard]] bool is_disk_full() const noexcept { return is_disk_full_; }

    /// Records that the objects exceed their share of node_options::memory_max, which is `share` bytes; 0 if they fit.
    void set_exceeded_share(std::size_t share) noexcept { exceeded_share_ = share; }

    [[nodiscard]] bool is_memory_full() const noexcept { return exceeded_share_ != 0 && !allows_excess_; }

    /// While this is set, is_memory_full() is false. Returns the previous setting.
    bool allow_excess(bool allows) noexcept { return std::exchange(allows_excess_, allows); }

    /// Throws errc::memory_full if is_memory_full(). Call it before a change that may add data: edit() and change() cannot
    /// tell such a change from a removal.
    void check_memory() {
        if (!admits_growth()) [[unlikely]] {
            refuse_growth();
        }
    }

    /// Like check_memory(), but returns false instead of throwing. describe_full_memory() then gives the reason.
    [[nodiscard]] bool admits_growth() noexcept {
        note_growth();
        if (is_memory_full()) [[unlikely]] {
            alert();
            return false;
        }
        return true;
    }

    [[nodiscard]] std::string describe_full_memory() const;

    /// Records a write that needs memory, even if it is refused. Only such a write justifies an early expiry.
    void note_growth() noexcept { is_growing_ = true; }

    [[nodiscard]] bool take_growth() noexcept { return std::exchange(is_growing_, false); }

    /// Returns a sentence for errc::memory_full about the absent members for which data is kept; usually none.
    [[nodiscard]] std::string memory_obstacle() const { return memory_obstacle_ ? memory_obstacle_() : ""; }

    void set_memory_obstacle(std::function<std::string()> describe) noexcept {
        memory_obstacle_ = std::move(describe);
    }

    /// True if an object with durability::disk has had a local or remote change since reset_strict_changes().
    [[nodiscard]] bool has_strict_changes() const noexcept { return has_strict_changes_; }

    void reset_strict_changes() noexcept { has_strict_changes_ = false; }

    /// False if all local changes are refused, whatever their type and key.
    [[nodiscard]] bool accepts_changes() const noexcept { return !is_frozen() && !is_unread_; }

    /// Returns false if changing an object with this type and key would throw. check_change() throws that error.
    [[nodiscard]] bool can_change(const object_type& type, std::string_view key) const noexcept;
    void check_change(const object_type& type, std::string_view key) const;

    /// The number of the last change; 0 before the first. Joining a delta and publish() count as changes even
    /// if the state stays the same. So an object's last change is never older than the last batch containing it.
    [[nodiscard]] std::uint64_t changes() const noexcept { return changes_; }

    /// The objects, for searches by index. Only the store may change them.
    [[nodiscard]] const object_table& table() const noexcept { return objects_; }

    /// Prepares an empty store for this many objects.
    void reserve(std::size_t objects) { objects_.reserve(objects); }

    /// One more than the highest index in use. Indices below it may be free.
    [[nodiscard]] std::size_t indices() const noexcept { return objects_.indices(); }

    /// Precondition: the index is in use.
    [[nodiscard]] const stored_object& at(std::size_t index) const noexcept { return objects_.at(index); }

    /// The number of objects, including removed ones that are not collected yet.
    [[nodiscard]] std::size_t size() const noexcept { return objects_.size(); }

    /// Returns null if there is no such object.
    [[nodiscard]] const stored_object* find_object(const object_type& type, std::string_view key) const {
        return objects_.find(type, key);
    }

    /// Counts this node's answers to barriers. Each promises that later writes have seen the removals in the store.
    void note_barrier() noexcept { ++barriers_; }

    [[nodiscard]] std::uint64_t barriers_answered() const noexcept { return barriers_; }

    // --- The compact form. Reading or changing a state unpacks its object; at() and find_object() do not.

    /// Returns an object of this store as a typed_object, and keeps it in that form for a while.
    [[nodiscard]] const stored_object& use(const stored_object& object) const {
        return is_in_use(object) ? object : begin_use(objects_.at(object.index()));
    }

    /// Like use(), but the object does not count as being in demand.
    [[nodiscard]] const stored_object& unpack(std::size_t index) const;

    /// Packs a limited number of objects that are not in use, which invalidates references to objects and states.
    /// Returns the time for the next call. Also call this after pending changes were settled.
    /// With `has_room`, objects that keep changing stay unpacked for some seconds, however many they are.
    net::monotonic_time pack(net::monotonic_time now, bool has_room = false) noexcept;

    /// Returns a slice for background work on the objects. It counts only steps, unless the store has a budget.
    [[nodiscard]] net::background_slice background() const noexcept { return net::background_slice(budget_); }

    /// `budget` must outlive the store.
    void set_budget(net::background_budget& budget) noexcept { budget_ = &budget; }

    /// Sets a function that asks for an early call of pack(), after many objects were unpacked. It must not throw.
    void set_packing_alert(std::function<void()> alert) noexcept;

    /// Calls that function, so that the owner looks at its memory.
    void alert() noexcept;

    // --- Garbage collection. `stable` is an encoded stable state (crdt/gc.hpp); empty means the current state.

    /// Removes all of an object's content that this node has seen. Throws like edit().
    void remove(std::size_t index);

    /// The number of the last change that left an object in the removed state.
    [[nodiscard]] std::uint64_t last_removal() const noexcept { return last_removal_; }

    /// Drops the object's tombstones. If `stable` is empty, nothing is left and no delta is pending, also erases the
    /// object and returns true. May make a change like tidy(). If `stable` is empty, the object's last change must be earlier than first_change_in_use().
    bool collect(std::size_t index, const crdt::byte_source& stable = {});

    /// Like collect(), for a type that forgets alone. `earlier` need not be stable. The node's watermark must contain
    /// `watermark`, and the batches of all changes in `earlier`.
    bool forget(std::size_t index, const crdt::dot_vector& watermark, const crdt::byte_source& earlier = {});

    /// The number of the first change that an observer still has to read, such as a removal that subscribers must see.
    [[nodiscard]] std::uint64_t first_change_in_use() const noexcept;

    /// These five make a change that leaves the value as it is, without notifying observers. They return false if there
    /// is nothing to change, or if the object cannot be changed now.
    bool tidy(std::size_t index);
    bool settle_restarts(std::size_t index, std::uint64_t time);
    bool fold(std::size_t index, const crdt::dot_vector& ended);
    bool take_over(std::size_t index, const crdt::replica_id& ended);
    bool give_rights(std::size_t index, const crdt::held_rights& gift);

    /// See crdt::keeps_rights.
    [[nodiscard]] std::vector<crdt::held_rights> find_rights(std::size_t index) const;

    /// Frees memory after many objects were erased.
    void shrink();

    /// The large tables that changes have dropped. The replicator frees a part of them in each tick.
    [[nodiscard]] crdt::reclaimer& reclaimer() noexcept { return reclaimer_; }

    /// Moves an object to new memory, which invalidates references. Returns the old copy; null if the object is in use,
    /// or is packed. pack() closes the gaps between packed objects.
    [[nodiscard]] std::unique_ptr<unpacked_object> relocate(std::size_t index);

    /// Frees some objects from the index `next` on, and advances it. Returns true if work remains. Observers are not told,
    /// so use this only right before the store is destroyed.
    [[nodiscard]] bool dismantle_some(std::size_t& next);

    /// Notifies an observer of all later changes. Observers are called in the order in which they were added. Remove
    /// them before they are destroyed, but not during a notification.
    void add_observer(change_observer& added);

    void remove_observer(change_observer& gone) noexcept;

    void add_erasure_observer(erasure_observer& added);
    void remove_erasure_observer(erasure_observer& gone) noexcept;

    /// Sets the store's only delta observer; null removes it.
    void set_delta_observer(delta_observer* observer) noexcept { delta_observer_ = observer; }

    /// Sets the store's only watcher; null removes it.
    void set_watcher(store_watcher* watcher) noexcept { watcher_ = watcher; }

    void set_watched(std::size_t index, bool is_watched) noexcept {
        objects_.at(index).is_watched_ = is_watched;
    }

private:
    template <detail::checked_crdt Value, class T>
    friend class object;

    /// A guard whose destructor completes a local change and notifies the observers, even if the change throws.
    template <class Object>
    struct notification {
        ~notification() {
            store.note_removal(object, object.shows_nothing());
            store.notify_local(object);
        }

        object_store& store;
        Object& object;
    };

    /// Calls change(object, state, pending). `hint` is null, or the argument for object_table::find().
    template <class T, class Change>
    void change_object(const object_type& type, std::string_view key, std::size_t* hint, Change&& change) {
        std::unique_ptr<tentative_change> trial;
        if (is_restricted_ || key.size() > options_.key_bytes_max) [[unlikely]] {
            trial = begin_restricted_change(type, key);
        }
        auto& object = static_cast<typed_object<T>&>(begin_change(type, key, hint));
        const crdt::reclaimer::scope deferring(reclaimer_);
        const notification<typed_object<T>> at_end{*this, object};
        const crdt::detail::value_limit::scope limited(value_limit_);
        const crdt::dot_clock::scope writing(dots_);
        const auto apply = [&](T& state, T& pending) {
            std::forward<Change>(change)(object, state, pending);
        };
        if constexpr (expirable<T>) {
            const bool is_recording = deadlines_.is_recording();
            const std::uint64_t before = is_recording ? deadline_of(object) : 0;
            object.change(apply, delta_of(object));
            if (is_recording) [[unlikely]] {
                record_deadline(object, before);
            }
        } else {
            object.change(apply, delta_of(object));
        }
        if (trial != nullptr) [[unlikely]] {
            trial->commit();
        }
    }

    /// Calls update(value, delta) for the value of a crdt::expiring. `now` is the wall time, or else the present one.
    template <class T, class Update>
    void change_expiring(const object_type& type, std::string_view key, std::size_t& hint,
                         std::optional<std::uint64_t> now, Update&& update) {
        change_object<T>(type, key, &hint, [&]([[maybe_unused]] unpacked_object& stored, T& all, T& pending) {
            // Without a deadline, the time does not matter.
            const std::uint64_t deadline = all.deadline();
            const std::uint64_t time = deadline == UINT64_MAX ? 0 : now ? *now : wall_time();
            if constexpr (requires { all.restart(self_, time, pending); }) {
                if (all.is_removed() || time >= deadline) {
                    stored.restart(self_, time);
                }
                all.update_existing(self_, pending, std::forward<Update>(update));
            } else {
                all.update(self_, time, pending, std::forward<Update>(update));
            }
        });
    }

    template <class T, class Written>
    [[gnu::noinline]] void set_value_generally(const value_place& place, Written& written) {
        change_expiring<T>(place.type, place.key, place.hint, place.now, [&](auto& value, auto& delta) {
            const crdt::timestamp time =
                place.is_edit ? crdt::detail::time_of_edit(written.time) : written.time;
            value.edit(self_, delta, [&](auto editor) { editor.set_slot(std::move(written.value), time); });
        });
    }

    void notify_local(const stored_object& object) noexcept {
        for (change_observer* const each : observers_) {
            each->changed_locally(object);
        }
    }

    // --- Plain changes (plain_changes.cpp).

    /// Returns the object if it exists, and its next change can be a plain_change. Otherwise, returns null.
    [[nodiscard]] stored_object* find_plain_target(const value_place& place);
    /// The same for the result of a search, even if that has expired.
    [[nodiscard]] stored_object* find_plain_target(stored_object* found);
    /// Like begin_change(), for an unpacked result of find_plain_target().
    [[nodiscard]] plain_change& begin_plain_change(stored_object& object);
    /// Sets the deadline of a packed result of find_plain_target(); without one, writes `payload_`. Returns false, and
    /// changes nothing, if the result might not fit into a block.
    [[nodiscard]] bool rewrite_register(stored_object& packed, std::optional<std::uint64_t> deadline);
    /// Like expire_at(). Returns false, and changes nothing, if that must do it.
    [[nodiscard]] bool renew_plainly(const object_type& type, std::string_view key, std::uint64_t time);
    /// Returns no bytes unless the register has exactly one value.
    [[nodiscard]] static std::span<const std::byte> only_payload(const stored_object& packed,
                                                                 stored_object::state_buffer& room);
    void write_plain_change(const stored_object& object, crdt::byte_writer& out) const;
    void adopt_plain_change(unpacked_object& object);
    /// Adds a delta that has changed a packed object to `effect`. No bytes stand for its plain change.
    void add_effect(const stored_object& object, std::span<const std::byte> delta,
                    object_delta& effect) noexcept;

    /// Must precede each other change of an object's values or pending delta.
    unpacked_object& end_plain_change(unpacked_object& object) {
        if (object.has_plain_change()) [[unlikely]] {
            adopt_plain_change(object);
        }
        return object;
    }

    /// Finds or creates an object, and records a local change of it. If an edit then throws halfway, the changes that
    /// it has made are still sent.
    [[nodiscard]] unpacked_object& begin_change(const object_type& type, std::string_view key,
                                                std::size_t* hint);

    /// Throws like check_change(). Returns null unless the previous version of the type is selected.
    [[nodiscard]] std::unique_ptr<tentative_change> begin_restricted_change(const object_type& type,
                                                                            std::string_view key);

    /// Must be called before data in the version `id` is joined.
    void note_version(const object_type& type, std::uint64_t id) noexcept {
        if (id != type.id() && id != versions_.id_of(type)) [[unlikely]] {
            ++outdated_changes_;
        }
    }

    [[nodiscard]] static std::uint64_t deadline_of(const stored_object& object) { return object.deadline(); }

    /// Tells `deadlines_` if the object's deadline differs from `before`.
    void record_deadline(const stored_object& object, std::uint64_t before);

    /// Returns null if no subscriber needs a delta of the object's changes.
    [[nodiscard]] object_delta* delta_of(const stored_object& object) const {
        return is_watched(object) ? watcher_->delta_for(object) : nullptr;
    }

    [[nodiscard]] bool is_watched(const stored_object& object) const noexcept {
        return object.is_watched() && watcher_ != nullptr;
    }

    void note_replacement(const stored_object& object) const noexcept;
    /// Reserves memory, so that note_pending() cannot throw after an object has changed.
    void reserve_pending();
    void note_pending(stored_object& object);
    void update_restriction() noexcept;
    [[noreturn]] void refuse_growth() const;
    [[noreturn]] void refuse_early_call() const;
    [[noreturn]] static void refuse_inside_change(std::string_view call);
    /// Throws errc::invalid_request if there is an open_change of this object.
    void expect_closed(const object_type& type, std::string_view key) const;
    /// Keeps a renewal from bringing back a value that was cleared.
    void remove_hidden_value(const value_place& place);
    void remove_content(std::size_t index);

    void note_change(stored_object& object) noexcept {
        objects_.set_changed(object, ++changes_);
        has_strict_changes_ = has_strict_changes_ || object.type().kept() == durability::disk;
    }

    void note_removal(stored_object& object, bool is_removed) noexcept {
        objects_.set_removed(object, is_removed);
        last_removal_ = is_removed ? changes_ : last_removal_;
    }

    [[nodiscard]] unpacked_object& find_or_create(const object_type& type, std::string_view key);
    [[nodiscard]] unpacked_object& begin_use(stored_object& object) const;
    [[nodiscard]] unpacked_object& create(const object_type& type, std::string_view key);

    /// `found` is the result of a search for this type and key.
    [[nodiscard, gnu::always_inline]] unpacked_object&
    use_or_create(stored_object* found, const object_type& type, std::string_view key) {
        if (found == nullptr) [[unlikely]] {
            return create(type, key);
        }
        return is_in_use(*found) ? static_cast<unpacked_object&>(*found) : begin_use(*found);
    }

    [[nodiscard]] static bool is_in_use(const stored_object& object) noexcept {
        return !object.is_packed() && object.unpacked().is_used_;
    }

    /// A pending change is derived from the state of a packed object, so that state must stay.
    [[nodiscard]] static bool can_rewrite(const stored_object& object) noexcept {
        return object.is_packed() && !object.is_pending();
    }

    /// Completes change_packed() with the state in `rewritten_`.
    [[nodiscard]] bool rewrite_locally(stored_object& object);
    /// Joins a delta in the latest version without unpacking anything. `found` may be null. Returns the object; null if
    /// the case is not that simple.
    [[nodiscard]] stored_object* join_packed(stored_object* found, const object_type& type,
                                             std::string_view key, std::span<const std::byte> delta);

    void erase(stored_object& object) noexcept;

    net::monotonic_time expire_loans(net::monotonic_time now);

    /// Calls `join()`, which returns true if it has changed the object, and counts a late renewal.
    template <class Join>
    bool join_counting_renewal(const unpacked_object& object, bool is_delta, Join&& join);

    /// Completes collect() and forget().
    bool finish_collection(unpacked_object& object, bool is_bottom, const crdt::byte_source& earlier);

    /// Returns the tombstones that the marks add to the received `parts` of an object; null if there are none.
    [[nodiscard]] static std::unique_ptr<unpacked_object>
    find_forgotten(const unpacked_object& object, std::span<const std::unique_ptr<unpacked_object>> parts,
                   const join_marks& marks);

    /// Calls `write(object)`, which returns true if it has made a pending change.
    template <class Write>
    bool write_invisibly(std::size_t index, Write&& write);
    /// Returns the type with this id. If there is none, calls skip_type() and returns null.
    [[nodiscard]] const object_type* find_or_skip(std::uint64_t id);

    /// Calls `change(object)`, which returns true if the object has changed. Returns the object in that case, otherwise
    /// null. If `change` throws, an object that was created for this call is removed. `found` is as in use_or_create().
    template <class Change>
    stored_object* change_from_bytes(stored_object* found, const object_type& type, std::string_view key,
                                     Change&& change);
    stored_object& join_latest(stored_object* found, const object_type& type, std::string_view key,
                               std::span<const std::byte> delta);
    std::optional<std::size_t> join_previous(const object_type& type, std::string_view key,
                                             std::span<const std::byte> delta);
    std::optional<std::size_t> notify_joined(const stored_object& changed,
                                             std::span<const std::byte> delta) noexcept;
    std::optional<std::size_t> notify_elsewhere(const stored_object* changed) noexcept;

    const type_registry& types_;
    crdt::replica_id self_;
    store_options options_;
    object_table objects_;
    std::vector<erasure_observer*> erasure_observers_;
    const std::unique_ptr<working_set> working_set_;
    /// The indices of the objects with pending changes, and how many of these were settled since sweep_pending().
    std::vector<std::uint32_t> pending_;
    std::size_t settled_ = 0;
    std::size_t pending_changes_ = 0;
    bool is_kept_together_ = false;
    bool has_pending_states_ = false;
    /// The result of sorted_pending(), and a buffer that it reuses.
    std::vector<stored_object*> sorted_;
    std::vector<object_order> order_;
    plain_changes plain_changes_;
    /// Buffers for the new state of a packed object, and for the new value in it.
    crdt::byte_writer rewritten_;
    crdt::byte_writer payload_;
    net::background_budget* budget_ = nullptr;
    /// The result of the last find_or_skip(), since a batch has runs of one type.
    const object_type* recent_type_ = nullptr;
    std::uint64_t changes_ = 0;
    crdt::hybrid_clock clock_;
    std::function<std::uint64_t()> wall_us_;
    std::uint64_t stamp_limit_us_ = ~std::uint64_t{0};
    provisional_deadlines deadlines_{*this};
    /// True if a change may be refused even if the key is short enough.
    bool is_restricted_ = false;
    std::optional<errc> frozen_by_;
    std::function<std::string()> memory_obstacle_;
    std::size_t exceeded_share_ = 0;
    bool allows_excess_ = false;
    bool is_growing_ = false;
    bool is_disk_full_ = false;
    bool has_strict_changes_ = false;
    bool is_unread_ = false;
    crdt::detail::value_limit value_limit_{UINT64_MAX, "tuning.delta.frames.object_bytes_max",
                                           errc::limit_exceeded};
    wire_versions versions_;
    std::vector<const object_type*> mixed_types_;
    undo_logs undo_;
    crdt::reclaimer reclaimer_;
    std::size_t staged_bytes_ = 0;
    std::uint64_t outdated_changes_ = 0;
    std::vector<std::uint64_t> skipped_types_;
    std::uint64_t last_removal_ = 0;
    std::chrono::microseconds stamp_lead_{0};
    /// The innermost one; null if there is none.
    const open_change* open_change_ = nullptr;
    std::size_t open_batches_ = 0;
    crdt::detail::writer_facts facts_;
    crdt::dot_clock dots_{.writer = self_, .facts = &facts_};
    dot_loans loans_;
    /// The type of the last loan; null if there was none.
    const object_type* lent_type_ = nullptr;
    const crdt::dot_vector* joined_dots_ = nullptr;
    std::uint64_t late_renewals_ = 0;
    std::uint64_t barriers_ = 0;
    std::vector<change_observer*> observers_;
    delta_observer* delta_observer_ = nullptr;
    store_watcher* watcher_ = nullptr;
};

} // namespace phoenix::replication
