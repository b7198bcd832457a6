// A sorted list of (key, node) pairs, stored in chunks.
//
// A sequence stores its elements in the nodes of a tree, and uses this list to find a node. Each key is a dot
// (compact_dot::word). An insertion moves the entries of at most one chunk, and a copy needs one allocation per chunk.
// Several nodes may have the same key.
#pragma once

#include <phoenix/crdt/detail/short_vector.hpp>

#include <algorithm>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace phoenix::crdt::detail {

class span_index {
public:
    struct entry {
        std::uint64_t key = 0;
        std::uint32_t node = 0;

        friend auto operator<=>(const entry&, const entry&) = default;
    };

    [[nodiscard]] bool empty() const noexcept { return chunks_.empty(); }

    /// Precondition: the entry is absent.
    void insert(entry added);

    /// Precondition: the entry is present.
    void erase(entry removed) noexcept;

    /// Returns the last entry whose key is at most `key`, or null.
    [[nodiscard]] const entry* at_or_before(std::uint64_t key) const noexcept;

    /// Calls visit(entry) for the entries from `key` on, until visit() returns false.
    template <class Visitor>
    void for_each_from(std::uint64_t key, Visitor&& visit) const {
        const entry first{key, 0};
        for (std::size_t at = chunk_of(first); at < chunks_.size(); ++at) {
            const chunk& each = chunks_[at];
            for (auto index = std::lower_bound(each.begin(), each.end(), first); index != each.end();
                 ++index) {
                if (!visit(*index)) {
                    return;
                }
            }
        }
    }

    /// Erases up to `chunk_size` of the last entries.
    void drop_some() noexcept {
        if (!empty()) {
            chunks_.erase(chunks_.end() - 1);
        }
    }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const { return meter(chunks_); }

private:
    using chunk = std::vector<entry>;

    static constexpr std::size_t chunk_size = 256;

    /// Returns the index of the last chunk whose first entry is at most `wanted`, or 0 if there is no such chunk.
    [[nodiscard]] std::size_t chunk_of(entry wanted) const noexcept;

    // Never contains an empty chunk.
    short_vector<chunk, 1> chunks_;
};

} // namespace phoenix::crdt::detail
