#include <phoenix/crdt/detail/dot_store.hpp>

#include <phoenix/crdt/detail/dot_index.hpp>

#include <algorithm>

namespace phoenix::crdt::detail {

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
        more_ = std::make_unique<std::vector<compact_dot>>();
    }
    more_->push_back(d);
}

void dot_list::reserve(std::size_t more) {
    if (!more_) {
        more_ = std::make_unique<std::vector<compact_dot>>();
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

} // namespace phoenix::crdt::detail
