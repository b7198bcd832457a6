// Counts the heap allocations of the calling thread, and records where the first one was made.
//
//   allocation_count taken;
//   ... the work ...
//   const std::size_t count = taken.stop();
//   BOOST_TEST(count == 0u, taken.first_index());
//
// The test binary replaces malloc() and related functions, so `operator new` is counted too. Nothing is counted under
// the address and thread sanitizers, which have their own heaps.
#pragma once

#include <cstddef>
#include <string>

namespace phoenix::net::testing {

[[nodiscard]] bool allocations_are_counted() noexcept;

/// Only one object of this type may exist on a thread at a time.
class allocation_count {
public:
    allocation_count() noexcept;
    allocation_count(const allocation_count&) = delete;
    allocation_count& operator=(const allocation_count&) = delete;
    ~allocation_count();

    /// Stops counting, and returns the number of allocations.
    std::size_t stop() noexcept;

    /// Returns the call stack of the first allocation, one call per line. Use addr2line if function names are missing.
    [[nodiscard]] std::string first_index() const;

private:
    static constexpr int most_callers = 24;

    friend void note_allocation() noexcept;

    std::size_t count_ = 0;
    int callers_ = 0;
    void* caller_[most_callers] = {};
};

} // namespace phoenix::net::testing
