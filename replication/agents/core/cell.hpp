// The object in a node's store that holds one field of one agent: the field's state, a deadline, the times of its last
// writes, and a mark.
//
// The mark is the latest epoch that has reached the cell. It is set before the cell is copied to the tier `consensus`,
// and together with the state that comes back from there. So each epoch's state is joined into the cell only once. A
// field that begins in the tier `consensus` gets a marked cell with its first write, unless it has a TTL.
//
// A marked cell forgets nothing (crdt/gc.hpp). Otherwise, a copy outside the store could bring back removed
// data. A node cannot forget a removal that such a copy lacks without having seen the mark: the mark was written before
// the copying node joined the removal.
//
// After the removal of a field, the mark of its last epoch (epoch_stage::forgotten) ends this. That mark is a
// tombstone, and is collected like any other.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/convert.hpp>
#include <phoenix/crdt/diff.hpp>
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/gc.hpp>
#include <phoenix/crdt/lattice.hpp>
#include <phoenix/crdt/max_map.hpp>
#include <phoenix/crdt/slice.hpp>
#include <phoenix/crdt/version_vector.hpp>
#include <phoenix/replication/agents/core/policy_rules.hpp>
#include <phoenix/replication/agents/policy.hpp>

#include <algorithm>
#include <compare>
#include <cstdint>
#include <limits>
#include <optional>
#include <span>
#include <utility>

namespace phoenix::replication::agents::detail {

/// The steps by which the group and the cells forget a removed field: see raft_fields.hpp.
enum class epoch_stage : std::uint8_t { active, removed, forgotten };

/// The period for which a field stays in one tier. Each promotion, demotion or removal begins the next epoch.
struct tier_epoch {
    /// 0 until the field moves for the first time, and again after its removal.
    std::uint64_t number = 0;
    tier where = tier::local;
    /// Orders the epochs across removals; 0 until the group knows the field.
    std::uint64_t generation = 0;
    epoch_stage stage = epoch_stage::active;

    friend bool operator==(const tier_epoch&, const tier_epoch&) = default;
    [[nodiscard]] std::strong_ordering operator<=>(const tier_epoch& other) const noexcept;

    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static tier_epoch read(crdt::byte_reader& in);
};

/// The time of each node's last write to a field, in nanoseconds of cluster time. Like the deadline, the entries of an
/// empty field are first retired by a write, and then collected (crdt/gc.hpp).
class write_times {
public:
    static constexpr std::uint64_t time_max = std::numeric_limits<std::int64_t>::max();

    /// Sets the entry of a node to `time`, or to a later one if necessary to change it. Returns the delta.
    write_times record(node_id node, std::uint64_t time);

    /// Returns the entries that are not retired.
    [[nodiscard]] write_times live() const;
    /// Returns these entries as a vector whose replicas have the incarnation 0.
    [[nodiscard]] crdt::version_vector to_vector() const;

    /// Retires all entries, and returns the delta.
    write_times retire();
    [[nodiscard]] bool has_garbage() const noexcept;
    void collect(const write_times& stable);
    void keep_only(std::span<const crdt::replica_id> writers);

    void join(const write_times& theirs);
    [[nodiscard]] bool leq(const write_times& theirs) const noexcept;

    [[nodiscard]] bool is_bottom() const noexcept { return entries_.empty(); }

    [[nodiscard]] std::size_t heap_bytes(crdt::heap_meter meter) const;

    friend bool operator==(const write_times&, const write_times&) = default;

    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static write_times read(crdt::byte_reader& in);

private:
    /// By node: twice the time, plus 1 if the entry is retired.
    crdt::max_map<std::uint64_t, 1> entries_;
};

/// An entry for write_times. The node is that of the program, which need not be the replica that applies the write.
struct write_time {
    node_id node = 0;
    std::uint64_t nanoseconds = 0;
};

/// True if readers see nothing in a state.
template <class State>
[[nodiscard]] bool is_empty_state(const State& state) {
    if constexpr (crdt::removable<State>) {
        return state.is_removed();
    } else {
        return crdt::is_bottom(state);
    }
}

template <class State>
struct cell_body {
    using type = State;
};

template <expirable_field State>
struct cell_body<State> {
    using type = crdt::expiring<State>;
};

template <crdt::delta_crdt State>
class cell {
    using body = typename cell_body<State>::type;
    static constexpr bool can_expire = expirable_field<State>;
    /// Every cell collects its mark, and the store packs a collectable type only if it is removable. So a cell whose
    /// state has nothing to collect meets those requirements, too.
    static constexpr bool has_start = crdt::removable<body> || !crdt::collectable<body>;

public:
    using wrapped_type = State;

    static constexpr bool has_tombstones = crdt::keeps_tombstones<State>;
    static constexpr std::uint64_t never = std::numeric_limits<std::uint64_t>::max();

    /// The argument of the function that object_store::edit() calls.
    struct editor {
        cell& mine;
        const crdt::replica_id& here;
        cell& delta;

        /// Calls change(state, state_delta), which changes the state and joins the change into `state_delta`. If the
        /// cell has expired at `now`, it is cleared first. Afterwards, it expires at `deadline`. `time` goes into the
        /// write_times, unless it is 0.
        template <class Change>
        void change(std::uint64_t now, std::uint64_t deadline, write_time time, Change&& change) const {
            try {
                if constexpr (can_expire) {
                    mine.body_.update(here, now, delta.body_, std::forward<Change>(change));
                } else {
                    std::forward<Change>(change)(mine.body_, delta.body_);
                }
            } catch (...) {
                // The changes that were made before the exception stay.
                end_change(deadline, time);
                throw;
            }
            end_change(deadline, time);
        }

        void end_change(std::uint64_t deadline, write_time time) const {
            set_deadline(deadline);
            // A change without an effect must not make a delta: see field_host::acknowledge_writes().
            if (time.nanoseconds != 0 && !crdt::is_bottom(delta.body_)) {
                delta.times_.join(mine.times_.record(time.node, time.nanoseconds));
            }
        }

        /// Joins an empty state. Unlike change(), this writes no deadline, which would override a concurrent one.
        void join_removals(const State& removals) const {
            body added;
            if constexpr (can_expire) {
                body unused;
                added.update(here, 0, unused, [&](State& state, State& /*delta*/) { state = removals; });
                added.keep_only({});
            } else {
                added = removals;
            }
            mine.body_.join(added);
            delta.body_.join(added);
        }

        void add_times(const write_times& added) const {
            mine.times_.join(added);
            delta.times_.join(added);
        }

        void set_deadline([[maybe_unused]] std::uint64_t deadline) const {
            if constexpr (can_expire) {
                if (mine.body_.deadline() != deadline) {
                    delta.body_.join(mine.body_.expire_at(here, deadline));
                }
            }
        }

        void raise_mark(const tier_epoch& epoch) const {
            delta.mark_ = mine.mark_ = std::max(mine.mark_, std::optional(epoch));
        }
    };

    [[nodiscard]] const std::optional<tier_epoch>& mark() const noexcept { return mark_; }

    [[nodiscard]] const write_times& times() const noexcept { return times_; }

    /// Ignores the deadline.
    [[nodiscard]] bool is_empty() const { return is_empty_state(body_); }

    /// Returns the state, even if its deadline has passed.
    [[nodiscard]] const State& state() const {
        if constexpr (can_expire) {
            return body_.at(0);
        } else {
            return body_;
        }
    }

    [[nodiscard]] std::uint64_t deadline() const {
        if constexpr (can_expire) {
            // The store would otherwise remove such a cell again and again.
            return is_pinned() && is_empty() ? never : body_.deadline();
        } else {
            return never;
        }
    }

    /// Returns a cell of another version with its state converted by crdt::convert().
    template <class From, class Function>
    [[nodiscard]] static cell converted(const cell<From>& from, const Function& function) {
        cell made = with_body(crdt::convert<body>(from.body_, function));
        made.mark_ = from.mark_;
        made.times_ = from.times_;
        return made;
    }

    // --- The requirements of expirable, retiring and foldable. The store calls them.

    cell expire_at(const crdt::replica_id& here, std::uint64_t time)
        requires can_expire
    {
        return with_body(body_.expire_at(here, time));
    }

    cell remove_all([[maybe_unused]] const crdt::replica_id& here)
        requires has_start
    {
        if constexpr (crdt::removable<body>) {
            return with_body(body_.remove_all(here));
        }
        return cell();
    }

    [[nodiscard]] bool is_removed() const noexcept
        requires has_start
    {
        return !is_pinned() && is_empty();
    }

    [[nodiscard]] crdt::used_numbers start() const noexcept {
        if constexpr (crdt::removable<body>) {
            return body_.start();
        }
        return {};
    }

    void start_above([[maybe_unused]] const crdt::used_numbers& used) noexcept {
        if constexpr (crdt::removable<body>) {
            body_.start_above(used);
        }
    }

    void write_start(crdt::byte_writer& out) const { crdt::write_start(out, body_); }

    void read_start(crdt::byte_reader& in) { crdt::read_start(in, body_); }

    /// Drops the mark, too: it must not arrive anywhere without the state that was joined with it.
    void keep_only(std::span<const crdt::replica_id> writers) {
        if (is_pinned()) {
            mark_.reset();
        }
        times_.keep_only(writers);
        if constexpr (crdt::removable<body>) {
            body_.keep_only(writers);
        }
    }

    [[nodiscard]] bool has_garbage() const {
        if (mark_) {
            return !is_pinned();
        }
        if constexpr (crdt::collectable<body>) {
            if (body_.has_garbage()) {
                return true;
            }
        }
        return times_.has_garbage() || (is_empty() && !times_.is_bottom());
    }

    [[nodiscard]] bool has_writes_of(const crdt::replica_id& writer) const
        requires crdt::attributable<body>
    {
        return body_.has_writes_of(writer);
    }

    void collect(const cell& stable, [[maybe_unused]] const crdt::replica_id& here) {
        if (is_pinned()) {
            return;
        }
        if constexpr (crdt::collectable<body>) {
            body_.collect(stable.body_, here);
        }
        times_.collect(stable.times_);
        if (mark_ == stable.mark_) {
            mark_.reset();
        }
    }

    cell retire([[maybe_unused]] const crdt::replica_id& here, const cell& stable) {
        cell delta;
        if (is_pinned()) {
            return delta;
        }
        if constexpr (crdt::retiring<body>) {
            delta.body_ = body_.retire(here, stable.body_);
        }
        if (is_empty() && times_ == stable.times_) {
            delta.times_ = times_.retire();
        }
        return delta;
    }

    cell prepare_fold(const crdt::replica_id& here)
        requires crdt::foldable<body>
    {
        return is_pinned() ? cell() : with_body(body_.prepare_fold(here));
    }

    cell complete_fold(const crdt::replica_id& here)
        requires crdt::foldable<body>
    {
        return is_pinned() ? cell() : with_body(body_.complete_fold(here));
    }

    // --- The requirements of keeps_rights.

    void find_rights(std::vector<crdt::held_rights>& found) const
        requires crdt::keeps_rights<body>
    {
        body_.find_rights(found);
    }

    cell take_over(const crdt::replica_id& here, const crdt::replica_id& ended)
        requires crdt::keeps_rights<body>
    {
        return with_body(body_.take_over(here, ended));
    }

    // --- The requirements of sliceable. A mark travels only with the whole state, unless it is a tombstone.

    [[nodiscard]] bool is_large(crdt::slice_purpose purpose) const
        requires crdt::sliceable<body>
    {
        return !is_pinned() && body_.is_large(purpose);
    }

    [[nodiscard]] cell slice(crdt::slice_cursor& cursor) const
        requires crdt::sliceable<body>
    {
        cell part = with_body(body_.slice(cursor));
        if (cursor.needs_small_members() && cursor.purpose != crdt::slice_purpose::hash) {
            part.times_ = times_;
            if (!is_pinned()) {
                part.mark_ = mark_;
            }
        }
        return part;
    }

    // --- The requirements of delta_crdt.

    void join(const cell& theirs) {
        mark_ = std::max(mark_, theirs.mark_);
        times_.join(theirs.times_);
        body_.join(theirs.body_);
    }

    /// Like join(), and returns the change of state().
    [[nodiscard]] auto join_and_diff(const cell& theirs) {
        mark_ = std::max(mark_, theirs.mark_);
        times_.join(theirs.times_);
        return crdt::join_and_diff(body_, theirs.body_);
    }

    [[nodiscard]] bool leq(const cell& theirs) const {
        return mark_ <= theirs.mark_ && times_.leq(theirs.times_) && body_.leq(theirs.body_);
    }

    [[nodiscard]] bool is_bottom() const { return !mark_ && times_.is_bottom() && crdt::is_bottom(body_); }

    [[nodiscard]] std::size_t heap_bytes(crdt::heap_meter meter) const {
        return meter(times_) + meter(body_);
    }

    friend bool operator==(const cell&, const cell&) = default;

    void write(crdt::byte_writer& out) const {
        crdt::write_value(out, mark_);
        times_.write(out);
        crdt::write_value(out, body_);
    }

    void write_content(crdt::byte_writer& out) const {
        crdt::write_value(out, is_pinned() ? mark_ : std::nullopt);
        // Nodes retire and collect at different times. Only for a removable state do they agree on is_empty().
        (crdt::removable<body> && !is_empty() ? times_.live() : write_times()).write(out);
        crdt::write_content(out, body_);
    }

    [[nodiscard]] static cell read(crdt::byte_reader& in) {
        cell made;
        made.mark_ = crdt::read_value<std::optional<tier_epoch>>(in);
        made.times_ = write_times::read(in);
        made.body_ = crdt::read_value<body>(in);
        return made;
    }

    template <class Edit>
    void edit(const crdt::replica_id& here, cell& delta, Edit&& edit) {
        std::forward<Edit>(edit)(editor{*this, here, delta});
    }

private:
    template <crdt::delta_crdt>
    friend class cell;

    [[nodiscard]] static cell with_body(body delta) {
        cell made;
        made.body_ = std::move(delta);
        return made;
    }

    /// True while the cell must forget nothing.
    [[nodiscard]] bool is_pinned() const noexcept { return mark_ && mark_->stage != epoch_stage::forgotten; }

    std::optional<tier_epoch> mark_;
    write_times times_;
    body body_;
};

} // namespace phoenix::replication::agents::detail
