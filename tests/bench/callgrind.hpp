// Marks the stretches of a benchmark whose instructions callgrind counts. Outside callgrind, the marks do nothing.
#pragma once

#if __has_include(<valgrind/callgrind.h>)
#include <valgrind/callgrind.h>
#endif

namespace phoenix::bench {

/// Begins a stretch, for all threads of this process.
inline void begin_counting() {
#ifdef CALLGRIND_ZERO_STATS
    CALLGRIND_START_INSTRUMENTATION;
    CALLGRIND_ZERO_STATS;
#endif
}

/// Ends a stretch, and writes its profile to a file whose name ends in the stretch's number, from 1.
inline void end_counting() {
#ifdef CALLGRIND_DUMP_STATS
    CALLGRIND_DUMP_STATS;
#endif
}

/// Lets the preparation of the next stretch run several times faster.
inline void suspend_callgrind() {
#ifdef CALLGRIND_STOP_INSTRUMENTATION
    CALLGRIND_STOP_INSTRUMENTATION;
#endif
}

} // namespace phoenix::bench
