#include <phoenix/crdt/detail/causal_edit.hpp>

#include <phoenix/crdt/detail/dot_index.hpp>
#include <phoenix/crdt/error.hpp>

namespace phoenix::crdt::detail {

compact_dot causal_edit::repeat_removal(const dot& removed) {
    context_.insert(removed);
    delta_context_.insert(removed);
    return {context_.find_slot(removed.replica), removed.counter};
}

void causal_edit::prepare_removal(std::span<const compact_dot> dots) {
    superseded_.make_room(dots.size());
    mine.removed.make_room(dots.size());
    delta.removed.make_room(dots.size());
    for (const compact_dot each : dots) {
        static_cast<void>(in_delta(each));
    }
}

void causal_edit::expect_other(const void* map) const {
    for (const open_entry* each = open_; each != nullptr; each = each->outer_) {
        if (each->map_ == map) {
            throw_error(errc::invalid_operation,
                        "changing a map inside the update() of one of its keys: make the change "
                        "before or after that call");
        }
    }
}

void causal_edit::tell_many_removed(const dot_list& dots) {
    delta_context_.insert(dots.all(), context_);
}

bool causal_edit::had_live_dot() const {
    for (std::size_t index = 0; index < mine.removed.size(); ++index) {
        if (mine.removed[index].slot() == here_) {
            return true;
        }
    }
    return store_.has_dot_in(here_);
}

void causal_edit::finish_broken(dot_source delta_store) {
    // The edit may have failed for lack of memory, so the search allocates none.
    struct search final : dot_visitor {
        explicit search(compact_dot d) noexcept : sought(d) {}

        void operator()(compact_dot each) override { is_found = is_found || each == sought; }

        void add_all(const dot_index& dots) override {
            is_found = is_found || dots.find(sought) != no_position;
        }

        compact_dot sought;
        bool is_found = false;
    };

    search minted(compact_dot(delta_here_, last_minted_));
    delta_store.visit(minted);
    if (last_minted_ != 0 && !minted.is_found) {
        delta_context_.remove_max(minted.sought);
    }
    tell_removed(mine.removed);
    mine.copy_detached(delta_context_, context_);
}

} // namespace phoenix::crdt::detail
