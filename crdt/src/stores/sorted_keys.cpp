#include <phoenix/crdt/detail/sorted_keys.hpp>

#include <algorithm>

namespace phoenix::crdt::detail {

void sort_by_rank(std::span<ranked_entry> entries) noexcept {
    std::ranges::sort(entries, [](const ranked_entry& a, const ranked_entry& b) { return a.rank < b.rank; });
}

void sort_by_text(std::span<ranked_entry> entries, std::string_view (*text_of)(const void* entry)) {
    if (entries.empty()) {
        return;
    }
    std::string_view shared = text_of(entries.front().entry);
    for (const ranked_entry& each : entries.subspan(1)) {
        const std::string_view text = text_of(each.entry);
        if (!text.starts_with(shared)) {
            shared = {shared.begin(), std::ranges::mismatch(shared, text).in1};
        }
    }
    // The eight bytes after the common prefix decide most comparisons.
    for (ranked_entry& each : entries) {
        each.rank = rank_bytes(text_of(each.entry), shared.size());
    }
    std::ranges::sort(entries, [text_of](const ranked_entry& a, const ranked_entry& b) {
        return a.rank != b.rank ? a.rank < b.rank : text_of(a.entry) < text_of(b.entry);
    });
}

} // namespace phoenix::crdt::detail
