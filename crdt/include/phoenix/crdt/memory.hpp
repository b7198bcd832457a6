// The memory of large states: a node estimates it for its memory limit, and frees it in steps.
//
//   std::size_t lap_times::heap_bytes(heap_meter meter) const { return meter(name_) + meter(laps_); }
//
//   const std::size_t bytes = sizeof(race) + heap_meter()(race);
//
// The built-in types need nothing from you. A class of your own without heap_bytes() is measured by encoding it, which
// usually gives too low a figure. If it has a large table of its own, hold that in a reclaimed_ptr.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/detail/owner.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::crdt {

namespace detail {

template <class Range>
concept has_random_access = requires(const Range& all) { all.begin()[0]; };

} // namespace detail

/// Estimates the heap memory that a value owns, in a time that does not grow with the size of a collection.
///
/// The meter knows the built-in CRDTs, memberwise structs, and the standard strings and containers. Any other class can
/// declare heap_bytes() as above. Without it, the meter encodes the value, and takes the size of the result.
struct heap_meter {
    /// The number of elements from which the size of a larger collection is extrapolated; at least 2.
    std::size_t samples = 256;
    /// If false, leaves out the records of removals that garbage collection can drop (gc.hpp).
    bool counts_garbage = true;

    /// Returns the memory that malloc takes for a block of this size.
    [[nodiscard]] static constexpr std::size_t block(std::size_t bytes) noexcept {
        return bytes == 0 ? 0 : std::max<std::size_t>((bytes + 23) / 16 * 16, 32);
    }

    /// Returns the bytes that the value owns beyond its sizeof.
    template <class T>
    [[nodiscard]] std::size_t operator()([[maybe_unused]] const T& value) const {
        if constexpr (requires { value.heap_bytes(heap_meter()); }) {
            return value.heap_bytes(*this);
        } else if constexpr (requires {
                                 value.get_allocator();
                                 value.size();
                                 value.begin();
                             }) {
            return of_container(value);
        } else if constexpr (std::is_trivially_destructible_v<T> || !byte_value<T>) {
            return 0;
        } else if constexpr (requires { value_bytes<T>::member_count(); }) {
            std::size_t sum = 0;
            value_bytes<T>::for_each_member(value, [&](const auto& member) { sum += (*this)(member); });
            return sum;
        } else {
            return of_encoding(value);
        }
    }

    [[nodiscard]] std::size_t operator()(const std::string& text) const noexcept {
        return text.capacity() > std::string().capacity() ? block(text.capacity() + 1) : 0;
    }

    template <class T>
    [[nodiscard]] std::size_t operator()(const std::optional<T>& value) const {
        return value ? (*this)(*value) : 0;
    }

    template <class T>
    [[nodiscard]] std::size_t operator()(const std::unique_ptr<T>& value) const {
        return value != nullptr ? block(sizeof(T)) + (*this)(*value) : 0;
    }

    template <class First, class Second>
    [[nodiscard]] std::size_t operator()(const std::pair<First, Second>& value) const {
        return (*this)(value.first) + (*this)(value.second);
    }

    /// Estimates the sum of measure(meter, position) for all positions below `count`. The positions ascend.
    template <class Measure>
    [[nodiscard]] std::size_t extrapolate(std::size_t count, Measure measure) const {
        return extrapolate(count, &measure,
                           [](void* erased, heap_meter inner, std::size_t position) -> std::size_t {
                               return (*static_cast<Measure*>(erased))(inner, position);
                           });
    }

    /// Estimates the bytes that the elements of a collection own. Without random access, the first ones are the sample.
    template <class Range>
    [[nodiscard]] std::size_t elements([[maybe_unused]] const Range& all) const {
        using element = std::remove_cvref_t<decltype(*all.begin())>;
        if constexpr (std::is_trivially_destructible_v<element> &&
                      !requires(const element& each) { each.heap_bytes(heap_meter()); }) {
            return 0;
        } else {
            auto next = all.begin();
            return extrapolate(all.size(),
                               [&](heap_meter inner, [[maybe_unused]] std::size_t position) -> std::size_t {
                                   if constexpr (detail::has_random_access<Range>) {
                                       return inner(next[static_cast<std::ptrdiff_t>(position)]);
                                   } else {
                                       return inner(*next++);
                                   }
                               });
        }
    }

private:
    [[nodiscard]] std::size_t extrapolate(std::size_t count, void* measure,
                                          std::size_t (*call)(void*, heap_meter, std::size_t)) const;

    template <class Container>
    [[nodiscard]] std::size_t of_container(const Container& all) const {
        constexpr std::size_t element_bytes = sizeof(typename Container::value_type);
        if constexpr (requires { all.capacity(); }) {
            return block(all.capacity() * element_bytes) + elements(all);
        } else if constexpr (detail::has_random_access<Container>) {
            return block(all.size() * element_bytes) + elements(all);
        } else {
            constexpr std::size_t node_bytes = 4 * sizeof(void*);
            return all.size() * block(node_bytes + element_bytes) + elements(all);
        }
    }

    template <class T>
    [[nodiscard]] std::size_t of_encoding(const T& value) const {
        if constexpr (requires(T state) {
                          T().join(value);
                          state.collect(value, replica_id());
                      }) {
            if (!counts_garbage) {
                T live;
                live.join(value);
                live.collect(value, replica_id());
                return heap_meter().of_encoding(live);
            }
        }
        byte_writer out(large_strings::shared);
        write_value(out, value);
        return block(out.size());
    }
};

/// Frees large tables in small steps, so that removing a large collection does not hold up an event loop.
///
///   reclaimer garbage;                                  // a node has its own
///   {
///       const reclaimer::scope deferring(garbage);
///       (void)large_set.clear(here);                    // hands its table over
///   }
///   while (garbage.free_some()) { /* serve others */ }
///
/// Outside a scope, tables are freed at once. Use a reclaimer on one thread.
class reclaimer {
public:
    /// Directs the large tables that this thread drops to a reclaimer. A scope must not span a suspension.
    class scope {
    public:
        explicit scope(reclaimer& target) noexcept : outer_(std::exchange(current_, &target)) {}

        scope(const scope&) = delete;
        scope& operator=(const scope&) = delete;

        ~scope() { current_ = outer_; }

    private:
        reclaimer* outer_;
    };

    /// The deleter of reclaimed_ptr.
    struct deleter {
        template <class Table>
        [[gnu::noinline]] static void destroy(Table* table) noexcept {
            if (!table->is_large() || !defer({table, free_step<Table>})) {
                detail::plain_delete::destroy(table);
            }
        }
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
        detail::plain_delete::destroy(table);
        return false;
    }

    /// Returns false if there is no scope, or no memory.
    [[nodiscard]] static bool defer(dropped table) noexcept;

    /// Tables are dropped by destructors and by the join() of user types, which cannot take a reclaimer as an argument.
    static constinit thread_local reclaimer* current_;

    std::vector<dropped> tables_;
    std::uint64_t steps_ = 0;
};

/// Owns a table that a reclaimer can free. `table.is_large()` is false if the destructor is quick. `table.free_some()`
/// frees a part, and returns false once only the destructor remains. Neither may throw.
template <class Table>
using reclaimed_ptr = detail::owner<Table, reclaimer::deleter>;

template <class Table, class... Arguments>
[[nodiscard]] reclaimed_ptr<Table> make_reclaimed(Arguments&&... arguments) {
    return reclaimed_ptr<Table>(new Table(std::forward<Arguments>(arguments)...));
}

} // namespace phoenix::crdt
