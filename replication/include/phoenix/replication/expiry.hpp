// The deadline that a write gives its key in the same step, so that no failure leaves the key without one.
//
//   co_await carts.update(add, "cart:17", "tea", expiry::after(1h));
//   co_await settings.put("banner", "closed today", expiry::after(12h));
//   thread.increment("requests:ann", 1, expiry::unless_set(1min));
//
// A write without an expiry keeps the deadline or the lease that its key has.
#pragma once

#include <phoenix/config.hpp>

#include <chrono>
#include <cstdint>

namespace phoenix::replication {

class expiry {
public:
    /// The lifetime() of never(). All others are shorter.
    static constexpr std::chrono::microseconds unlimited{std::int64_t{1} << 62};

    /// Makes the key expire `lifetime` after the write; at once if that is zero or less.
    template <class Count, class Period>
    [[nodiscard]] static constexpr expiry after(std::chrono::duration<Count, Period> lifetime) noexcept {
        using std::chrono::microseconds;
        const std::chrono::duration<double> seconds = lifetime;
        return {seconds.count() <= 0       ? microseconds(0)
                : seconds >= unlimited / 2 ? unlimited / 2
                                           : std::chrono::ceil<microseconds>(lifetime),
                false};
    }

    /// Like after(), but a key that has a deadline or a lease keeps it. So a window begins with its first write.
    template <class Count, class Period>
    [[nodiscard]] static constexpr expiry unless_set(std::chrono::duration<Count, Period> lifetime) noexcept {
        return {after(lifetime).lifetime_, true};
    }

    /// Removes the key's deadline or lease.
    [[nodiscard]] static constexpr expiry never() noexcept { return {unlimited, false}; }

    [[nodiscard]] constexpr std::chrono::microseconds lifetime() const noexcept { return lifetime_; }

    /// True for unless_set().
    [[nodiscard]] constexpr bool keeps_deadline() const noexcept { return keeps_deadline_; }

private:
    constexpr expiry(std::chrono::microseconds lifetime, bool keeps_deadline) noexcept
        : lifetime_(lifetime), keeps_deadline_(keeps_deadline) {}

    std::chrono::microseconds lifetime_;
    bool keeps_deadline_;
};

} // namespace phoenix::replication
