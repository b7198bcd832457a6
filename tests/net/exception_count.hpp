// Counts the exceptions that this thread throws or rethrows, even those that are caught at once.
//
//   exception_count count;
//   work();
//   BOOST_TEST(count.stop() == 0U, count.report());
#pragma once

#include <cstddef>
#include <string>

namespace phoenix::net::testing {

/// Counts from its construction on. Only one object may count on a thread at a time.
class exception_count {
public:
    exception_count() noexcept;
    exception_count(const exception_count&) = delete;
    exception_count& operator=(const exception_count&) = delete;
    ~exception_count();

    /// Stops counting, and returns the count.
    std::size_t stop() noexcept;

    /// Returns the count and the callers of the first throw, for addr2line.
    [[nodiscard]] std::string report() const;

private:
    friend void note_exception() noexcept;

    static constexpr int callers_max = 12;

    std::size_t count_ = 0;
    void* callers_[callers_max] = {};
    int caller_count_ = 0;
};

/// True if the library can examine an exception without throwing it again. That needs libstdc++.
#ifdef __GLIBCXX__
inline constexpr bool examines_without_throwing = true;
#else
inline constexpr bool examines_without_throwing = false;
#endif

} // namespace phoenix::net::testing
