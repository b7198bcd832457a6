#include <phoenix/crdt/detail/byte_rope.hpp>

#include <phoenix/config.hpp>

#include <algorithm>
#include <utility>

namespace phoenix::crdt {

byte_rope::byte_rope(shared_bytes base, std::vector<insertion> insertions)
    : base_(std::move(base)), insertions_(std::move(insertions)) {
    std::size_t inserted = 0;
    for (const insertion& each : insertions_) {
        PHOENIX_ASSERT(each.at <= base_.size() && (ends_.empty() || ends_.back() < each.at + inserted),
                       "insertions lie within the base, in ascending order", each.at, base_.size());
        inserted += each.bytes.size();
        ends_.push_back(each.at + inserted);
    }
    size_ = base_.size() + inserted;
}

const shared_bytes* byte_rope::inserted_at(std::size_t position) const noexcept {
    const auto found = std::ranges::lower_bound(insertions_, position, {}, &insertion::at);
    return found != insertions_.end() && found->at == position ? &found->bytes : nullptr;
}

std::span<const std::byte> byte_rope::piece(std::size_t offset, std::size_t size_max) const noexcept {
    PHOENIX_ASSERT(offset < size() && size_max > 0, "a piece has at least one byte", offset, size(),
                   size_max);
    // `offset` lies after the last insertion, inside the next insertion, or in the base before that insertion.
    const auto next = static_cast<std::size_t>(std::ranges::upper_bound(ends_, offset) - ends_.begin());
    std::span<const std::byte> rest;
    if (next == ends_.size()) {
        rest = base_.bytes().last(size() - offset);
    } else if (const auto& [at, inserted] = insertions_[next]; ends_[next] - offset <= inserted.size()) {
        rest = inserted.bytes().last(ends_[next] - offset);
    } else {
        rest = base_.bytes().first(at).last(ends_[next] - inserted.size() - offset);
    }
    return rest.first(std::min(rest.size(), size_max));
}

std::span<const std::byte> byte_rope::read(std::size_t offset, std::size_t size,
                                           std::vector<std::byte>& scratch) const {
    scratch.clear();
    while (scratch.size() < size) {
        const std::span<const std::byte> next = piece(offset + scratch.size(), size - scratch.size());
        if (next.size() == size) {
            return next;
        }
        scratch.insert(scratch.end(), next.begin(), next.end());
    }
    return scratch;
}

} // namespace phoenix::crdt
