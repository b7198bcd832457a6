// Frees large tables in small steps, so that removing a large collection does not hold up an event loop.
//
//   reclaimer garbage;                                  // a node has its own
//   {
//       const reclaimer::scope deferring(garbage);
//       (void)large_set.clear(here);                    // hands its table over
//   }
//   while (garbage.free_some()) { /* serve others */ }
//
// Outside a scope, tables are freed at once. Use a reclaimer on one thread.
#pragma once

#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

namespace phoenix::crdt {

class reclaimer {
public:
    /// Directs the large tables that this thread drops to a reclaimer. A scope must not span a suspension.
    class scope {
    public:
        explicit scope(reclaimer& target) noexcept;
        scope(const scope&) = delete;
        scope& operator=(const scope&) = delete;
        ~scope();

    private:
        reclaimer* outer_;
    };

    /// The deleter of reclaimed_ptr.
    template <class Table>
    struct deleter {
        [[gnu::noinline]] void operator()(Table* table) const noexcept;
    };

    reclaimer() = default;
    reclaimer(const reclaimer&) = delete;
    reclaimer& operator=(const reclaimer&) = delete;
    ~reclaimer();

    /// Frees about a thousand entries. Returns true if more are left.
    bool free_some() noexcept;

    [[nodiscard]] bool empty() const noexcept { return tables_.empty(); }

    /// The number of calls of free_some() that found work.
    [[nodiscard]] std::uint64_t steps() const noexcept { return steps_; }

    /// Calls free_some() on the reclaimer of the current scope, if any. Growing tables call this often enough to free
    /// more entries than they add, which bounds the backlog even if the loop never gets a turn.
    static void keep_pace() noexcept;

private:
    struct dropped {
        void* table;
        /// Returns false once it has deleted the table.
        bool (*step)(void*) noexcept;
    };

    template <class Table>
    static bool free_step(void* erased) noexcept {
        auto* const table = static_cast<Table*>(erased);
        if (table->free_some()) {
            return true;
        }
        delete table;
        return false;
    }

    /// Returns false if there is no scope, or no memory.
    [[nodiscard]] static bool defer(dropped table) noexcept;

    std::vector<dropped> tables_;
    std::uint64_t steps_ = 0;
};

/// Owns a table that a reclaimer can free. `table.is_large()` is false if the destructor is quick. `table.free_some()`
/// frees a part, and returns false once only the destructor remains. Neither may throw.
template <class Table>
using reclaimed_ptr = std::unique_ptr<Table, reclaimer::deleter<Table>>;

template <class Table, class... Arguments>
[[nodiscard]] reclaimed_ptr<Table> make_reclaimed(Arguments&&... arguments) {
    return reclaimed_ptr<Table>(new Table(std::forward<Arguments>(arguments)...));
}

template <class Table>
void reclaimer::deleter<Table>::operator()(Table* table) const noexcept {
    if (!table->is_large() || !defer({table, free_step<Table>})) {
        delete table;
    }
}

} // namespace phoenix::crdt
