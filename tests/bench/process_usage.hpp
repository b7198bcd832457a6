// The CPU time and the memory that a benchmark's processes use.
#pragma once

#include <chrono>
#include <cstddef>
#include <ctime>
#include <fstream>
#include <stdexcept>
#include <string>

#include <unistd.h>

namespace phoenix::bench {

using microseconds = std::chrono::duration<double, std::micro>;

[[nodiscard]] inline microseconds time_on(clockid_t clock) {
    timespec now{};
    if (clock_gettime(clock, &now) != 0) {
        throw std::runtime_error("a clock cannot be read");
    }
    return std::chrono::seconds(now.tv_sec) + std::chrono::nanoseconds(now.tv_nsec);
}

/// Returns the CPU time of all threads of a process, including the kernel's share.
[[nodiscard]] inline microseconds cpu_time_of(pid_t pid) {
    clockid_t clock{};
    if (clock_getcpuclockid(pid, &clock) != 0) {
        throw std::runtime_error("the CPU time of a process cannot be read");
    }
    return time_on(clock);
}

[[nodiscard]] inline double resident_bytes_of(pid_t pid) {
    std::ifstream sizes("/proc/" + std::to_string(pid) + "/statm");
    std::size_t all_pages = 0;
    std::size_t resident_pages = 0;
    if (!(sizes >> all_pages >> resident_pages)) {
        throw std::runtime_error("the resident size of a process cannot be read");
    }
    return static_cast<double>(resident_pages) * getpagesize();
}

} // namespace phoenix::bench
