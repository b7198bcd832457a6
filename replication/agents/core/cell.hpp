// The object in a node's store that holds one field of one agent: the field's state, a deadline, and a mark.
//
// The mark is the latest epoch that has reached the cell. It is set before the cell is copied to the tier `consensus`,
// and together with the state that comes back from there. So each epoch's state is joined into the cell only once. A
// field that begins in the tier `consensus` gets a marked cell with its first write, unless it has a TTL.
//
// A marked cell forgets nothing (crdt/gc.hpp). Otherwise, a copy outside the store could bring back removed
// data. A node cannot forget a removal that such a copy lacks without having seen the mark: the mark was written before
// the copying node joined the removal.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/convert.hpp>
#include <phoenix/crdt/diff.hpp>
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/gc.hpp>
#include <phoenix/crdt/lattice.hpp>
#include <phoenix/crdt/slice.hpp>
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

/// The period for which a field stays in one tier. Each promotion or demotion begins the next epoch.
struct tier_epoch {
    /// 0 until the field moves for the first time.
    std::uint64_t number = 0;
    tier where = tier::local;

    friend auto operator<=>(const tier_epoch&, const tier_epoch&) = default;

    void write(crdt::byte_writer& out) const {
        out.write_varint(number);
        out.write_varint(static_cast<std::uint64_t>(where));
    }

    [[nodiscard]] static tier_epoch read(crdt::byte_reader& in) {
        const std::uint64_t number = in.read_varint();
        return {number,
                static_cast<tier>(in.read_varint(static_cast<std::uint64_t>(tier::consensus), "a tier"))};
    }
};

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
        /// cell has expired at `now`, it is cleared first. Afterwards, it expires at `deadline`.
        template <class Change>
        void change(std::uint64_t now, std::uint64_t deadline, Change&& change) const {
            if constexpr (can_expire) {
                try {
                    mine.body_.update(here, now, delta.body_, std::forward<Change>(change));
                } catch (...) {
                    // The changes that were made before the exception stay.
                    set_deadline(deadline);
                    throw;
                }
                set_deadline(deadline);
            } else {
                std::forward<Change>(change)(mine.body_, delta.body_);
            }
        }

        void set_deadline(std::uint64_t deadline) const
            requires can_expire
        {
            if (mine.body_.deadline() != deadline) {
                delta.body_.join(mine.body_.expire_at(here, deadline));
            }
        }

        void raise_mark(const tier_epoch& epoch) const {
            delta.mark_ = mine.mark_ = std::max(mine.mark_, std::optional(epoch));
        }
    };

    [[nodiscard]] const std::optional<tier_epoch>& mark() const noexcept { return mark_; }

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

    /// Returns a cell of another version with its state converted by crdt::convert().
    template <class From, class Function>
    [[nodiscard]] static cell converted(const cell<From>& from, const Function& function) {
        cell made = with_body(crdt::convert<body>(from.body_, function));
        made.mark_ = from.mark_;
        return made;
    }

    // --- The requirements of expirable, retiring and foldable. The store calls them.

    cell expire_at(const crdt::replica_id& here, std::uint64_t time)
        requires can_expire
    {
        return with_body(body_.expire_at(here, time));
    }

    cell remove_all(const crdt::replica_id& here)
        requires crdt::removable<body>
    {
        return with_body(body_.remove_all(here));
    }

    [[nodiscard]] bool is_removed() const noexcept
        requires crdt::removable<body>
    {
        return !mark_ && body_.is_removed();
    }

    [[nodiscard]] crdt::used_numbers start() const noexcept
        requires crdt::removable<body>
    {
        return body_.start();
    }

    void start_above(const crdt::used_numbers& used) noexcept
        requires crdt::removable<body>
    {
        body_.start_above(used);
    }

    void write_start(crdt::byte_writer& out) const { crdt::write_start(out, body_); }

    void read_start(crdt::byte_reader& in) { crdt::read_start(in, body_); }

    /// Drops the mark, too: it must not arrive anywhere without the state that was joined with it.
    void keep_only(std::span<const crdt::replica_id> writers)
        requires crdt::removable<body>
    {
        mark_.reset();
        body_.keep_only(writers);
    }

    [[nodiscard]] bool has_garbage() const
        requires crdt::collectable<body>
    {
        return !mark_ && body_.has_garbage();
    }

    [[nodiscard]] bool has_writes_of(const crdt::replica_id& writer) const
        requires crdt::attributable<body>
    {
        return body_.has_writes_of(writer);
    }

    void collect(const cell& stable, const crdt::replica_id& here)
        requires crdt::collectable<body>
    {
        if (!mark_) {
            body_.collect(stable.body_, here);
        }
    }

    cell retire(const crdt::replica_id& here, const cell& stable)
        requires crdt::retiring<body>
    {
        return mark_ ? cell() : with_body(body_.retire(here, stable.body_));
    }

    cell prepare_fold(const crdt::replica_id& here)
        requires crdt::foldable<body>
    {
        return mark_ ? cell() : with_body(body_.prepare_fold(here));
    }

    cell complete_fold(const crdt::replica_id& here)
        requires crdt::foldable<body>
    {
        return mark_ ? cell() : with_body(body_.complete_fold(here));
    }

    // --- The requirements of sliceable. A mark travels only with the whole state.

    [[nodiscard]] bool is_large(crdt::slice_purpose purpose) const
        requires crdt::sliceable<body>
    {
        return !mark_ && body_.is_large(purpose);
    }

    [[nodiscard]] cell slice(crdt::slice_cursor& cursor) const
        requires crdt::sliceable<body>
    {
        return with_body(body_.slice(cursor));
    }

    // --- The requirements of delta_crdt.

    void join(const cell& theirs) {
        mark_ = std::max(mark_, theirs.mark_);
        body_.join(theirs.body_);
    }

    /// Like join(), and returns the change of state().
    [[nodiscard]] auto join_and_diff(const cell& theirs) {
        mark_ = std::max(mark_, theirs.mark_);
        return crdt::join_and_diff(body_, theirs.body_);
    }

    [[nodiscard]] bool leq(const cell& theirs) const {
        return mark_ <= theirs.mark_ && body_.leq(theirs.body_);
    }

    [[nodiscard]] bool is_bottom() const { return !mark_ && crdt::is_bottom(body_); }

    [[nodiscard]] std::size_t heap_bytes(crdt::heap_meter meter) const { return meter(body_); }

    friend bool operator==(const cell&, const cell&) = default;

    void write(crdt::byte_writer& out) const {
        crdt::write_value(out, mark_);
        crdt::write_value(out, body_);
    }

    void write_content(crdt::byte_writer& out) const {
        crdt::write_value(out, mark_);
        crdt::write_content(out, body_);
    }

    [[nodiscard]] static cell read(crdt::byte_reader& in) {
        cell made;
        made.mark_ = crdt::read_value<std::optional<tier_epoch>>(in);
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

    std::optional<tier_epoch> mark_;
    body body_;
};

} // namespace phoenix::replication::agents::detail
