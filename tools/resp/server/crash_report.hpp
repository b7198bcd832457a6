// A report on standard error when the process crashes: the version, the node, the signal and a backtrace.
#pragma once

#include <cstdint>

namespace resp {

/// Handles SIGSEGV, SIGBUS, SIGABRT, SIGFPE, SIGILL and std::terminate(). After the report, the signal takes its default
/// action, so the exit status and the core dump stay as they were. The report has no keys or values.
///
/// Call this once, on the thread of the event loop: only that thread gets a stack for reporting a stack overflow. Throws
/// std::system_error.
void report_crashes(std::uint64_t node);

} // namespace resp
