// Defines CONFORMANCE_CASE, which adds a test to the conformance suite. This suite runs the same tests on all
// drivers of the event loop.
//
//   CONFORMANCE_CASE(a_half_closed_stream_can_still_receive, needs_nothing) {
//       const auto world = row.open(loop_options());
//       world->run(end_one_side());
//   }
//
// For each row of the driver table that has the required features, the case is registered as
// conformance_<driver>/a_half_closed_stream_can_still_receive. If the machine does not support the driver or a feature,
// the case is reported as skipped, with the reason. A case must end within a minute and leave no descriptor open.
#pragma once

#include "driver_table.hpp"

namespace phoenix::net::conformance {

enum case_needs : unsigned {
    needs_nothing = 0,
    /// Real sockets, descriptors, limits, processes and threads, not simulated ones.
    needs_kernel = 1,
    /// io_uring. Use together with `needs_kernel`.
    needs_ring = 2,
    /// The IPv6 loopback address.
    needs_v6 = 4,
    /// A network namespace for a child process. Use together with `needs_kernel`.
    needs_own_network = 8,
    needs_files = 16,
    /// ask_silent_name_server(), in a network namespace.
    needs_own_name_server = 32,
    /// refuse_system_call().
    needs_seccomp = 64,
    /// enter_own_lan().
    needs_own_lan = 128,
    /// forbid_threads().
    needs_thread_limit = 256,
};

constexpr case_needs operator|(case_needs left, case_needs right) noexcept {
    return static_cast<case_needs>(static_cast<unsigned>(left) | static_cast<unsigned>(right));
}

class case_registration {
public:
    using function = void (*)(const driver_row& row);

    case_registration(const char* name, const char* file, unsigned line, case_needs needs, function run);
};

/// A timeout. If the object still exists after `seconds`, prints `name` and ends the process. Use only one at a time.
class watchdog {
public:
    explicit watchdog(const std::string& name, unsigned seconds = 60);
    watchdog(const watchdog&) = delete;
    watchdog& operator=(const watchdog&) = delete;
    ~watchdog();
};

} // namespace phoenix::net::conformance

#define CONFORMANCE_CASE(name, needs)                                                                        \
    static void conformance_##name(const ::phoenix::net::conformance::driver_row& row);                      \
    static const ::phoenix::net::conformance::case_registration registration_##name(                         \
        #name, __FILE__, __LINE__, needs, &conformance_##name);                                              \
    static void conformance_##name([[maybe_unused]] const ::phoenix::net::conformance::driver_row& row)
