// The object in a node's store that holds one field of one agent in the tiers `crdt` and `persistent`: the field's
// state, a deadline, and the times of its last writes.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/convert.hpp>
#include <phoenix/crdt/detail/assign_in_place.hpp>
#include <phoenix/crdt/detail/dotted_values.hpp>
#include <phoenix/crdt/detail/mark_retention.hpp>
#include <phoenix/crdt/diff.hpp>
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/gc.hpp>
#include <phoenix/crdt/lattice.hpp>
#include <phoenix/crdt/slice.hpp>
#include <phoenix/crdt/version_vector.hpp>
#include <phoenix/replication/detail/agents/policy_rules.hpp>
#include <phoenix/replication/type_registry.hpp>

#include <algorithm>
#include <cstdint>
#include <limits>
#include <optional>
#include <utility>
#include <vector>

namespace phoenix::replication::agents::detail {

/// The time of a node's write to a field, in nanoseconds of cluster time. The node is that of the program, which need
/// not be the replica that applies the write.
struct write_time {
    static constexpr std::uint64_t nanoseconds_max = std::numeric_limits<std::int64_t>::max();

    node_id node = 0;
    std::uint64_t nanoseconds = 0;

    /// Raises this node's entry, whose incarnation is 0, to this time; or to a later one, if necessary to change it.
    void add_to(crdt::version_vector& times) const;

    friend bool operator==(const write_time&, const write_time&) = default;

    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static write_time read(crdt::byte_reader& in);
};

/// The time of each node's last write to a cell. Each has a dot, so that it is removed and forgotten like the state.
/// The mutators join their change into `delta`.
class write_times {
public:
    /// Like write_time::add_to().
    void record(const crdt::replica_id& here, write_time time, write_times& delta);
    void clear(const crdt::replica_id& here, write_times& delta);

    [[nodiscard]] bool empty() const noexcept { return entries_.store().empty(); }

    /// Returns the times as a vector whose replicas have the incarnation 0.
    [[nodiscard]] crdt::version_vector to_vector() const;

    [[nodiscard]] bool has_garbage() const;
    void collect(const write_times& stable, const crdt::replica_id& here);
    void forget(const write_times& earlier, const crdt::dot_vector& watermark);
    [[nodiscard]] write_times forgotten(const crdt::dot_vector& watermark) const;
    [[nodiscard]] write_times forgotten(const crdt::dot_vector& watermark, const write_times& other) const;

    void join(const write_times& theirs);
    [[nodiscard]] bool leq(const write_times& theirs) const;

    [[nodiscard]] bool is_bottom() const noexcept { return entries_.is_bottom(); }

    [[nodiscard]] std::size_t heap_bytes(crdt::heap_meter meter) const;

    friend bool operator==(const write_times&, const write_times&) = default;

    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static write_times read(crdt::byte_reader& in);

private:
    crdt::detail::dotted_values<write_time> entries_;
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

/// Calls work(), and then after(), even if the former throws.
template <class Work, class After>
void run_then(const Work& work, const After& after) {
    try {
        work();
    } catch (...) {
        after();
        throw;
    }
    after();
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
    /// A state without garbage has no tombstones for which a watermark would have to stand.
    static constexpr bool has_watermarks = crdt::watermarked<body> || !crdt::collectable<body>;

public:
    using wrapped_type = State;

    static constexpr bool has_tombstones = crdt::keeps_tombstones<State>;
    static constexpr bool has_marks = crdt::detail::keeps_marks<State>;
    static constexpr bool forgets_alone = crdt::forgets_alone<body> || !crdt::collectable<body>;
    static constexpr std::uint64_t never = std::numeric_limits<std::uint64_t>::max();

    /// The argument of the function that object_store::edit() calls.
    struct editor {
        cell& mine;
        const crdt::replica_id& here;
        cell& delta;

        /// Calls change(state, state_delta), which changes the state and joins the change into `state_delta`. If the
        /// cell has expired at `now`, it is cleared first. Afterwards, it expires at `deadline`. `time` goes into the
        /// write_times, unless it is 0. The changes that were made before an exception stay.
        ///
        /// A change without an effect leaves the cell and the delta as they were. Its deadline would prolong the
        /// values of others, and its delta would mislead field_host::acknowledge_writes().
        template <class Change>
        void change(std::uint64_t now, std::uint64_t deadline, write_time time, Change&& change) const {
            const bool starts_anew = can_expire && (mine.is_empty() || now >= mine.deadline());
            if (!starts_anew && deadline == mine.deadline()) [[likely]] {
                // The common case saves a delta of its own, since only the time depends on the effect.
                run_then([&] { update(mine.body_, now, delta.body_, change); }, [&] { record(time); });
                return;
            }
            std::optional<body> restarted;
            body& target = starts_anew ? restarted.emplace(mine.body_) : mine.body_;
            body made;
            bool has_effect = false;
            const auto apply = [&](State& state, State& state_delta) {
                State effect;
                run_then([&] { change(state, effect); },
                         [&] {
                             has_effect = !crdt::is_bottom(effect);
                             state_delta.join(effect);
                         });
            };
            const auto keep_if_effective = [&] {
                if (!has_effect) {
                    return;
                }
                if (restarted) {
                    mine.body_ = std::move(*restarted);
                }
                delta.body_.join(made);
                set_deadline(deadline);
                record(time);
            };
            run_then([&] { update(target, now, made, apply); }, keep_if_effective);
        }

        void set_deadline([[maybe_unused]] std::uint64_t deadline) const {
            if constexpr (can_expire) {
                if (!mine.is_empty() && mine.body_.deadline() != deadline) {
                    delta.join(mine.expire_at(here, deadline));
                }
            }
        }

        template <class Change>
        void update(body& target, [[maybe_unused]] std::uint64_t now, body& target_delta,
                    Change& change) const {
            if constexpr (can_expire) {
                if (!target.exists(now)) {
                    target.restart(here, now, target_delta);
                }
                target.update_existing(here, target_delta, change);
            } else {
                change(target, target_delta);
            }
        }

        void record(write_time time) const {
            if (mine.is_empty()) {
                mine.times_.clear(here, delta.times_);
            } else if (time.nanoseconds != 0 && !crdt::is_bottom(delta.body_)) {
                mine.times_.record(here, time, delta.times_);
            }
        }
    };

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
            return body_.deadline();
        } else {
            return never;
        }
    }

    [[nodiscard]] const crdt::detail::deadlines& deadlines() const noexcept
        requires can_expire
    {
        return body_.deadlines();
    }

    /// Returns a cell of another version with its state converted by crdt::convert().
    template <class From, class Function>
    [[nodiscard]] static cell converted(const cell<From>& from, const Function& function) {
        cell made;
        made.body_ = crdt::convert<body>(from.body_, function);
        made.times_ = from.times_;
        return made;
    }

    // --- The requirements of expirable, and of crdt/gc.hpp. The store calls them.

    cell expire_at(const crdt::replica_id& here, std::uint64_t time)
        requires can_expire
    {
        return with_body(body_.expire_at(here, time));
    }

    cell settle_restarts(const crdt::replica_id& here, std::uint64_t time)
        requires can_expire
    {
        return with_body(body_.settle_restarts(here, time));
    }

    [[nodiscard]] bool has_restarts() const noexcept
        requires can_expire
    {
        return body_.has_restarts();
    }

    cell remove_all(const crdt::replica_id& here)
        requires crdt::removable<body>
    {
        cell delta = with_body(body_.remove_all(here));
        times_.clear(here, delta.times_);
        return delta;
    }

    [[nodiscard]] bool is_removed() const noexcept
        requires crdt::removable<body>
    {
        return is_empty();
    }

    [[nodiscard]] bool has_garbage() const {
        if constexpr (crdt::collectable<body>) {
            if (body_.has_garbage()) {
                return true;
            }
        }
        return times_.has_garbage() || (is_empty() && !times_.empty());
    }

    cell collect(const cell& stable, const crdt::replica_id& here) {
        cell delta;
        if constexpr (crdt::collectable<body>) {
            delta.body_ = crdt::collect(body_, stable.body_, here);
        }
        times_.collect(stable.times_, here);
        return delta;
    }

    void forget(const cell& earlier, const crdt::dot_vector& watermark)
        requires has_watermarks
    {
        if constexpr (crdt::watermarked<body>) {
            body_.forget(earlier.body_, watermark);
        }
        times_.forget(earlier.times_, watermark);
    }

    [[nodiscard]] cell forgotten(const crdt::dot_vector& watermark) const
        requires has_watermarks
    {
        cell delta;
        if constexpr (crdt::watermarked<body>) {
            delta.body_ = body_.forgotten(watermark);
        }
        delta.times_ = times_.forgotten(watermark);
        return delta;
    }

    [[nodiscard]] cell forgotten(const crdt::dot_vector& watermark, const cell& other) const
        requires has_watermarks
    {
        cell delta;
        if constexpr (crdt::watermarked<body>) {
            delta.body_ = body_.forgotten(watermark, other.body_);
        }
        delta.times_ = times_.forgotten(watermark, other.times_);
        return delta;
    }

    /// Concurrent removals can empty a cell, and each of them leaves its time.
    cell tidy(const crdt::replica_id& here) {
        cell delta;
        if constexpr (crdt::tidyable<body>) {
            delta.body_ = body_.tidy(here);
        }
        if (is_empty()) {
            times_.clear(here, delta.times_);
        }
        return delta;
    }

    cell fold(const crdt::replica_id& here, const crdt::dot_vector& ended)
        requires crdt::foldable<body>
    {
        return with_body(body_.fold(here, ended));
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

    cell transfer(const crdt::replica_id& here, const crdt::replica_id& to, std::int64_t amount)
        requires requires(body& held) { held.transfer(here, to, amount); }
    {
        return with_body(body_.transfer(here, to, amount));
    }

    // --- The requirements of sliceable.

    [[nodiscard]] bool is_large(crdt::slice_purpose purpose) const
        requires crdt::sliceable<body>
    {
        return body_.is_large(purpose);
    }

    [[nodiscard]] cell slice(crdt::slice_cursor& cursor) const
        requires crdt::sliceable<body>
    {
        cell part = with_body(body_.slice(cursor));
        if (cursor.needs_small_members() && cursor.purpose != crdt::slice_purpose::hash) {
            part.times_ = times_;
        }
        return part;
    }

    // --- The requirements of delta_crdt.

    void join(const cell& theirs) {
        times_.join(theirs.times_);
        body_.join(theirs.body_);
    }

    /// Like join(), and returns the change of state().
    [[nodiscard]] crdt::diff<body> join_and_diff(const cell& theirs) {
        times_.join(theirs.times_);
        return crdt::join_and_diff(body_, theirs.body_);
    }

    [[nodiscard]] bool leq(const cell& theirs) const {
        return times_.leq(theirs.times_) && body_.leq(theirs.body_);
    }

    [[nodiscard]] bool is_bottom() const { return times_.is_bottom() && crdt::is_bottom(body_); }

    [[nodiscard]] std::size_t heap_bytes(crdt::heap_meter meter) const {
        return meter(times_) + meter(body_);
    }

    friend bool operator==(const cell&, const cell&) = default;

    void write(crdt::byte_writer& out) const {
        times_.write(out);
        crdt::write_value(out, body_);
    }

    void write_content(crdt::byte_writer& out) const {
        // Nodes tidy and collect at different times. Only for a removable state do they agree on is_empty().
        (crdt::removable<body> && !is_empty() ? times_.to_vector() : crdt::version_vector()).write(out);
        crdt::write_content(out, body_);
    }

    [[nodiscard]] static cell read(crdt::byte_reader& in) {
        cell made;
        crdt::detail::assign_in_place(made.times_, [&] { return write_times::read(in); });
        crdt::detail::assign_in_place(made.body_, [&] { return crdt::read_value<body>(in); });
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

    write_times times_;
    body body_;
};

} // namespace phoenix::replication::agents::detail
