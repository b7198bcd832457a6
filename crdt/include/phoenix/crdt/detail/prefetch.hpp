// Requests a cache line before it is needed.
#pragma once

namespace phoenix::crdt::detail {

[[gnu::always_inline]] inline void prefetch(const void* address) noexcept {
    __builtin_prefetch(address);
    // Without this asm statement, g++ would treat the function as having no effect, and remove calls to it.
    asm volatile("" : : "r"(address));
}

} // namespace phoenix::crdt::detail
