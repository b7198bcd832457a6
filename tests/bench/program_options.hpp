// Helpers of the benchmarks: parsing the command line, and pinning a thread to a CPU.
#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <string_view>

#include <sched.h>

namespace phoenix::bench {

/// Calls `take(name, value)` for each pair of words after the program's name. Returns false if a name has no value, or
/// if `take` returns false.
template <class Take>
[[nodiscard]] bool for_each_option(std::span<char*> words, const Take& take) {
    for (std::size_t at = 1; at < words.size(); at += 2) {
        if (at + 1 == words.size() || !take(std::string_view(words[at]), std::string(words[at + 1]))) {
            return false;
        }
    }
    return true;
}

/// Pins the calling thread to a CPU. Does nothing if `cpu` is negative.
inline void pin_to(int cpu) {
    if (cpu < 0) {
        return;
    }
    cpu_set_t only;
    CPU_ZERO(&only);
    CPU_SET(static_cast<std::size_t>(cpu), &only);
    sched_setaffinity(0, sizeof only, &only);
}

} // namespace phoenix::bench
