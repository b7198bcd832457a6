// Maps each dot of a dot_map to the position of the map entry that contains the dot.
//
// Dots come in runs of consecutive counters, so positions are stored in pages of 32 counters, and pages in chapters of
// 16 pages. A dense run costs about five bytes per dot. A dot without neighbours, which a rare write gets
// while other objects are busy, costs a whole page. A page can be reused once all its dots are erased.
#pragma once

#include <phoenix/crdt/detail/blocks.hpp>
#include <phoenix/crdt/detail/compact_dot.hpp>
#include <phoenix/crdt/detail/dot_store.hpp>
#include <phoenix/crdt/detail/hash_index.hpp>
#include <phoenix/crdt/detail/position_index.hpp>
#include <phoenix/crdt/detail/short_vector.hpp>
#include <phoenix/crdt/memory.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

namespace phoenix::crdt::detail {

/// Positions of entries. Most deltas affect so few entries that the list needs no heap memory.
using index_list = short_vector<std::uint32_t, 4>;

/// Sorts places and removes duplicates.
void sort_indices(index_list& indices);

class dot_index {
public:
    // The special members are defined out of line, because their code is slow to compile.
    dot_index() noexcept;

    dot_index(const dot_index&) = delete;
    dot_index& operator=(const dot_index&) = delete;

    // `recent_page_` and `recent_used_` stay valid after a move, because pages and chapters keep their addresses.
    dot_index(dot_index&& other) noexcept;
    dot_index& operator=(dot_index&& other) noexcept;

    ~dot_index();

    [[nodiscard]] std::uint32_t find(compact_dot d) const noexcept;

    /// Prefetches the cache lines that find() and erase() will read.
    void prefetch(compact_dot d) const noexcept;

    /// Does nothing if the dot is present.
    void insert(compact_dot d, std::uint32_t position) {
        if (page_of(d) != recent_number_) {
            open_page(page_of(d));
        }
        std::uint32_t& index = (*recent_page_)[index_of(d)];
        if (index == no_position) [[likely]] {
            index = position;
            ++*recent_used_;
        }
    }

    /// Does nothing if the dot is absent.
    void erase(compact_dot d) noexcept;

    /// Changes the position of a dot. Does nothing if the dot is absent.
    void move(compact_dot d, std::uint32_t position) noexcept;

    /// Inserts the dots that `changes` has gained since `mark` at `position`, and erases those that it has lost.
    void apply(const dot_changes& changes, dot_changes::mark mark, std::uint32_t position);

    /// Returns the sorted positions of `dots`, whose slots `to_mine` translates.
    [[nodiscard]] index_list find_all(const causal_context& dots, const slot_map& to_mine) const;

    /// Returns the sorted positions of the dots that both sides of a join have seen.
    [[nodiscard]] index_list find_all(const join_scope& scope) const;

    /// Calls prefetch() for the dots that both sides of a join have seen.
    void prefetch_common(const join_scope& scope) const noexcept;

    // --- The next functions handle whole pages or chapters where they can, and never read the map's entries.

    /// Precondition: this index has all dots of `part`.
    void erase_all(const dot_index& part) noexcept;

    /// Returns the sorted positions of the dots for which `scope.they_saw(dot) == seen`, or nothing if there are more
    /// than `limit` such dots.
    [[nodiscard]] std::optional<index_list> select(const join_scope& scope, bool seen,
                                                   std::size_t limit) const;

    /// Returns all dots. Their slots refer to the context `named`.
    [[nodiscard]] causal_context to_context(const causal_context& named) const;

    [[nodiscard]] std::size_t count() const noexcept;
    [[nodiscard]] bool has_dot_in(replica_slot slot) const noexcept;

    /// Lowers each element of `lowest` to the lowest counter in its slot.
    void lower_by_slot(std::span<std::uint64_t> lowest) const noexcept;

    [[nodiscard]] std::size_t bytes() const noexcept {
        return pages_.size() * sizeof(page) + chapters_.size() * sizeof(chapter);
    }

    /// Appends the lowest `count` dots from `first` to `last`.
    void find_lowest(compact_dot first, compact_dot last, std::size_t count,
                     std::vector<compact_dot>& found) const;

    // --- See reclaimed_ptr.

    [[nodiscard]] bool is_large() const noexcept { return pages_.size() > freed_at_once; }

    bool free_some() noexcept;

private:
    static constexpr std::uint64_t page_bits = 5;
    static constexpr std::uint64_t chapter_bits = 4;
    static constexpr std::size_t page_size = std::size_t(1) << page_bits;
    static constexpr std::size_t chapter_size = std::size_t(1) << chapter_bits;
    static constexpr std::size_t freed_at_once = 1024;

    using page = std::array<std::uint32_t, page_size>;

    struct chapter {
        std::uint64_t number;
        /// The index of each page in `pages_`; `no_position` for a page without dots.
        std::array<std::uint32_t, chapter_size> pages;
        /// Number of dots in each page.
        std::array<std::uint8_t, chapter_size> used;
        std::uint32_t pages_used;
    };

    /// Reusable values, addressed by number. give_back() never throws.
    template <class Value>
    class pool {
    public:
        [[nodiscard]] std::uint32_t take() {
            if (free_.empty()) {
                if (free_.capacity() <= all_.size()) {
                    free_.reserve(2 * all_.size() + 1);
                }
                all_.grow();
                return static_cast<std::uint32_t>(all_.size() - 1);
            }
            const std::uint32_t taken = free_.back();
            free_.pop_back();
            return taken;
        }

        /// Includes the values that were given back.
        [[nodiscard]] std::size_t size() const noexcept { return all_.size(); }

        bool free_some() noexcept { return all_.free_some(freed_at_once); }

        void give_back(std::uint32_t number) noexcept { free_.push_back(number); }

        [[nodiscard]] Value& operator[](std::uint32_t number) noexcept { return all_[number]; }

        [[nodiscard]] const Value& operator[](std::uint32_t number) const noexcept { return all_[number]; }

    private:
        blocks<Value> all_;
        std::vector<std::uint32_t> free_;
    };

    [[nodiscard]] static std::uint64_t page_of(compact_dot d) noexcept { return d.word() >> page_bits; }

    [[nodiscard]] static std::size_t index_of(compact_dot d) noexcept { return d.word() & (page_size - 1); }

    [[nodiscard]] static std::uint64_t chapter_of(std::uint64_t page) noexcept {
        return page >> chapter_bits;
    }

    [[nodiscard]] static std::size_t place_in_chapter(std::uint64_t page) noexcept {
        return page & (chapter_size - 1);
    }

    [[nodiscard]] static compact_dot dot_at(const chapter& in, std::size_t place,
                                            std::size_t index = 0) noexcept {
        return compact_dot::from_word((in.number << chapter_bits | place) << page_bits | index);
    }

    /// Calls visit(dot, position) for each dot of a page, in ascending order.
    template <class Visitor>
    void for_each_in_page(const chapter& in, std::size_t place, Visitor&& visit) const;

    void open_page(std::uint64_t number);
    void close_page(std::uint32_t chapter_index, std::size_t place) noexcept;

    /// Returns a pointer to the chapter's index in `chapters_`, or null.
    [[nodiscard]] const std::uint32_t* find_chapter(std::uint64_t number) const noexcept;

    hash_index<std::uint32_t> directory_;
    pool<chapter> chapters_;
    pool<page> pages_;
    // The page of the last insertion. Counters ascend, so the next insertion usually needs the same page.
    std::uint64_t recent_number_ = ~std::uint64_t(0);
    page* recent_page_ = nullptr;
    std::uint8_t* recent_used_ = nullptr;
};

struct detached_dots {
    reclaimed_ptr<dot_index> dots;
    detached_list next;
};

} // namespace phoenix::crdt::detail
