// An edit of a causal state (causal.hpp). Gives each write a new dot, and keeps the state and its delta consistent.
#pragma once

#include <phoenix/crdt/detail/dot_store.hpp>
#include <phoenix/crdt/detail/dot_walk.hpp>

namespace phoenix::crdt::detail {

class causal_edit {
public:
    /// Marks a map whose entry is being edited. Another change of the map could move or free that entry.
    class open_entry {
    public:
        open_entry(causal_edit& edit, const void* map) : edit_(edit), map_(map), outer_(edit.open_) {
            edit.expect_closed(map);
            edit.open_ = this;
        }

        open_entry(const open_entry&) = delete;
        open_entry& operator=(const open_entry&) = delete;

        ~open_entry() { edit_.open_ = outer_; }

    private:
        friend causal_edit;

        causal_edit& edit_;
        const void* map_;
        const open_entry* outer_;
    };

    causal_edit(causal_context& context, dot_source store, const replica_id& here,
                causal_context& delta_context)
        : context_(context), store_(store), delta_context_(delta_context), here_(context.slot_of(here)),
          delta_here_(delta_context.slot_of(here)) {}

    causal_edit(const causal_edit&) = delete;
    causal_edit& operator=(const causal_edit&) = delete;

    /// Returns the writer's next dot, and marks it as seen in the state and in the delta. Also reserves
    /// memory, so that appending the dot to `mine.added` and to `delta.added` cannot throw.
    [[nodiscard]] compact_dot mint() {
        mine.added.make_room(1);
        delta.added.make_room(1);
        const interval minted = context_.mint(here_, [this] { return had_live_dot(); });
        last_minted_ = minted.last;
        delta_context_.insert(delta_here_, minted);
        return {here_, minted.last};
    }

    /// Translates a dot of the state for use in the delta, whose context may number the replicas differently.
    [[nodiscard]] compact_dot in_delta(compact_dot d) {
        return {d.slot() == here_ ? delta_here_ : delta_context_.slot_of(context_.replica(d.slot())),
                d.counter()};
    }

    /// Records that this edit removes a dot. finish() adds it to the delta's context, so that receivers remove it too.
    void supersede(compact_dot d) { superseded_.push_back(d); }

    /// Marks a dot as seen in the state and in the delta, even if the state has forgotten it. Returns its form in the
    /// state. The caller must remove it from both stores, if they have it.
    [[nodiscard]] compact_dot repeat_removal(const dot& removed);

    /// Reserves memory, so that translating, superseding and recording the removal of these dots cannot throw.
    void prepare_removal(std::span<const compact_dot> dots);

    /// Removes all dots of a dot_map, and of its counterpart in the delta.
    template <class Map>
    void clear(Map& map, Map& delta_map) {
        if (!map.can_detach()) {
            map.for_each_dot([this](compact_dot each) { supersede(each); });
        }
        map.clear(mine);
        delta_map.clear(delta);
    }

    /// Must be called once, after a successful edit. The caller must add `mine.detached` to the delta's context.
    void finish() { tell_removed(superseded_); }

    /// Must be called instead of finish() if the edit threw. If `delta_store` lacks the last minted dot, removes that
    /// dot from the delta's context; otherwise, receivers would treat the write as removed. The edit may already have
    /// removed dots from the state. These dots are added to the delta's context, so that receivers remove them too.
    [[gnu::cold]] void finish_broken(dot_source delta_store);

    /// Throws errc::invalid_operation if an entry of this map is being edited.
    void expect_closed(const void* map) const {
        if (open_ != nullptr) [[unlikely]] {
            expect_other(map);
        }
    }

    [[nodiscard]] replica_slot here() const noexcept { return here_; }

    [[nodiscard]] const causal_context& context() const noexcept { return context_; }

    dot_changes mine;
    dot_changes delta;

private:
    void tell_removed(const dot_list& dots) {
        if (dots.size() == 1) {
            delta_context_.insert(in_delta(dots[0]));
        } else if (dots.size() > 1) {
            tell_many_removed(dots);
        }
    }

    void expect_other(const void* map) const;
    void tell_many_removed(const dot_list& dots);

    /// True if the store had a dot of the writer when the edit began. Precondition: nothing has been minted since.
    [[nodiscard]] bool had_live_dot() const;

    dot_list superseded_;
    causal_context& context_;
    dot_source store_;
    causal_context& delta_context_;
    replica_slot here_;
    replica_slot delta_here_;
    std::uint64_t last_minted_ = 0;
    const open_entry* open_ = nullptr;
};

} // namespace phoenix::crdt::detail
