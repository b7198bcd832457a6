// The clocks and random numbers of the real machine. The rest of the library gets both through a loop.
#pragma once

#include <phoenix/net/detail/xoshiro.hpp>
#include <phoenix/net/time.hpp>

#include <cstddef>
#include <cstdint>
#include <span>

namespace phoenix::net::detail {

class machine {
public:
    /// Throws std::system_error.
    machine();

    [[nodiscard]] static monotonic_time now() noexcept;
    [[nodiscard]] static wall_time wall_now() noexcept;
    /// The CPU time that the calling thread has used, including its time in the kernel.
    [[nodiscard]] static nanoseconds thread_time() noexcept;

    /// Fills `out` with random bytes from the kernel. Throws std::system_error.
    static void random_bytes(std::span<std::byte> out);

    /// Returns 64 uniform bits; not for secrets.
    [[nodiscard]] std::uint64_t random() noexcept { return generator_.next(); }

private:
    [[nodiscard]] static xoshiro256::state seed();

    xoshiro256 generator_;
};

} // namespace phoenix::net::detail
