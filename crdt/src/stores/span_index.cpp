#include <phoenix/crdt/detail/span_index.hpp>

namespace phoenix::crdt::detail {

std::size_t span_index::chunk_of(entry wanted) const noexcept {
    if (chunks_.size() <= 1 || chunks_.back().front() <= wanted) {
        return chunks_.empty() ? 0 : chunks_.size() - 1;
    }
    const auto after = std::upper_bound(chunks_.begin(), chunks_.end(), wanted,
                                        [](entry value, const chunk& each) { return value < each.front(); });
    return after == chunks_.begin() ? 0 : static_cast<std::size_t>(after - chunks_.begin()) - 1;
}

void span_index::insert(entry added) {
    if (chunks_.empty()) {
        chunks_.emplace_back();
    }
    const std::size_t at = chunk_of(added);
    chunk& target = chunks_[at];
    target.insert(std::lower_bound(target.begin(), target.end(), added), added);
    if (target.size() <= chunk_size) {
        return;
    }
    // Keys usually arrive in ascending order. If the added entry is the highest, move only that entry to a new chunk.
    const bool appended = at + 1 == chunks_.size() && target.back() == added;
    const auto cut = target.begin() + static_cast<std::ptrdiff_t>(appended ? chunk_size : chunk_size / 2);
    chunk rest(cut, target.end());
    target.erase(cut, target.end());
    chunks_.insert(chunks_.begin() + static_cast<std::ptrdiff_t>(at) + 1, std::move(rest));
}

void span_index::erase(entry removed) noexcept {
    const std::size_t at = chunk_of(removed);
    chunk& target = chunks_[at];
    target.erase(std::lower_bound(target.begin(), target.end(), removed));
    if (target.empty()) {
        chunks_.erase(chunks_.begin() + static_cast<std::ptrdiff_t>(at));
    }
}

const span_index::entry* span_index::at_or_before(std::uint64_t key) const noexcept {
    const entry last{key, ~std::uint32_t(0)};
    if (chunks_.empty() || last < chunks_.front().front()) {
        return nullptr;
    }
    const chunk& target = chunks_[chunk_of(last)];
    return &*(std::upper_bound(target.begin(), target.end(), last) - 1);
}

} // namespace phoenix::crdt::detail
