#include <phoenix/crdt/detail/dot_store.hpp>

#include <phoenix/crdt/detail/dot_index.hpp>

#include <algorithm>

namespace phoenix::crdt::detail {

slot_map::slot_map(const causal_context& from, const causal_context& to) : slot_map(from.slot_count()) {
    for (std::size_t slot = 0; slot < slots_.size(); ++slot) {
        slots_[slot] = to.find_slot(from.replica(static_cast<replica_slot>(slot)));
    }
}

join_scope::join_scope(causal_context& mine, const causal_context& theirs)
    : mine_(mine), theirs_(theirs), to_mine_(slot_map::into(mine, theirs)),
      to_theirs_(to_mine_, theirs.slot_count() > most_scanned ? mine.slot_count() : 0) {
    const std::size_t slots = theirs.slot_count();
    for (std::size_t slot = 0; slot < slots; ++slot) {
        const auto from = static_cast<replica_slot>(slot);
        const dot_intervals& known = theirs.known(from);
        if (!known.empty()) {
            common_count_ += mine.known(to_mine_[from]).count_common(known);
            mine.make_room(to_mine_[from], known);
        }
    }
}

void join_scope::finish() const {
    const std::size_t slots = theirs_.slot_count();
    for (std::size_t slot = 0; slot < slots; ++slot) {
        const auto from = static_cast<replica_slot>(slot);
        mine_.join(to_mine_[from], theirs_.known(from));
    }
}

void join_scope::finish_broken(const dot_changes& changes) const {
    for (std::size_t i = 0; i < changes.added.size(); ++i) {
        mine_.insert(changes.added[i]);
    }
}

slot_ranks::slot_ranks(const causal_context& context, const causal_context& part)
    : written_(part), named_(context), ranks_(context.slot_count()) {
    std::uint16_t rank = 0;
    for (const replica_slot slot : part.sorted_slots()) {
        ranks_[context.find_slot(part.replica(slot))] = rank++;
    }
}

std::uint64_t slot_ranks::shortened(compact_dot d) const noexcept {
    return written_counter(d.counter(), &written_ == &named_ ? named_.known(d.slot()).max()
                                                             : written_.max(named_.replica(d.slot())));
}

void slot_ranks::rank_all(const causal_context& context) {
    std::uint16_t rank = 0;
    for (const replica_slot slot : context.sorted_slots()) {
        ranks_[slot] = rank++;
    }
}

std::vector<compact_dot> dot_list::all() const {
    std::vector<compact_dot> made;
    made.reserve(size_);
    for (std::size_t i = 0; i < size_; ++i) {
        made.push_back((*this)[i]);
    }
    return made;
}

bool has_duplicates(std::span<compact_dot> dots) {
    if (dots.size() < 2) {
        return false;
    }
    // The dots of a single writer lie close together, so marking them in a bitmap is faster than sorting them.
    const auto [lowest, highest] = std::ranges::minmax(dots);
    if (dots.size() > 32 && highest.word() - lowest.word() < 64 * dots.size()) {
        std::vector<bool> is_seen(highest.word() - lowest.word() + 1);
        for (const compact_dot each : dots) {
            const std::uint64_t index = each.word() - lowest.word();
            if (is_seen[index]) {
                return true;
            }
            is_seen[index] = true;
        }
        return false;
    }
    std::ranges::sort(dots);
    return std::ranges::adjacent_find(dots) != dots.end();
}

void dot_list::append(compact_dot d) {
    if (!more_) {
        more_.reset(new std::vector<compact_dot>());
    }
    more_->push_back(d);
}

void dot_list::reserve(std::size_t more) {
    if (!more_) {
        more_.reset(new std::vector<compact_dot>());
    }
    if (more_->capacity() < more) {
        more_->reserve(std::max(more, 2 * more_->capacity()));
    }
}

void detached_dots_deleter::operator()(detached_dots* first) const noexcept {
    while (first != nullptr) {
        const std::unique_ptr<detached_dots> gone(first);
        first = gone->next.release();
    }
}

void dot_changes::copy_detached(causal_context& target, const causal_context& named) const {
    for (const detached_dots* each = detached.get(); each != nullptr; each = each->next.get()) {
        target.join(each->dots->to_context(named));
    }
}

void dot_changes::copy_removed(causal_context& target, const causal_context& named) const {
    target.insert(removed.all(), named);
    copy_detached(target, named);
}

} // namespace phoenix::crdt::detail
