// Runs tests in a child process. This is for tests that fork, change the limits or namespaces of their process, or
// make system calls fail.
//
//   BOOST_TEST(in_child([&] {
//       enter_own_network();
//       expect(works(), "expected it to work");
//   }) == "");
#pragma once

#include <boost/test/unit_test.hpp>

#include <functional>
#include <string>

namespace phoenix::net::conformance {

/// Runs `body` in a forked child. Returns why the child failed (an exception, a signal or its exit status); empty if it
/// succeeded.
[[nodiscard]] std::string in_child(const std::function<void()>& body);

/// Throws std::runtime_error with the text `what` if `holds` is false. Use this function in child processes,
/// where a failure of BOOST_TEST would not be reported.
void expect(bool holds, const std::string& what);

/// Moves this child to a new network namespace, whose only interface (loopback) is down. Throws std::system_error.
void enter_own_network();

/// Brings the loopback interface of this namespace up or down. Throws std::system_error.
void set_loopback(bool up);

/// Moves this child to a new network namespace with a default route over the interface "lan", which has the given
/// queueing discipline of tc(8). Needs iproute2. Throws std::exception.
void enter_own_lan(const std::string& queue);

/// Makes all later DNS queries of this child go to a server that never answers. Call enter_own_network() and
/// set_loopback(true) first. Throws std::system_error.
void ask_silent_name_server();

/// Makes a system call fail with `error` in this child process from now on. Throws std::system_error.
void refuse_system_call(long number, int error);

/// Keeps this child from starting threads, including those of io_uring. Gives up root. Throws std::system_error.
void forbid_threads();

/// Returns why forbid_threads() fails or has no effect on this machine; empty if it works.
[[nodiscard]] std::string why_no_thread_limit();

/// Returns why children cannot have their own network namespace on this machine; empty if they can.
[[nodiscard]] std::string why_no_own_network();

/// Returns why enter_own_lan() fails on this machine; empty if it works.
[[nodiscard]] std::string why_no_own_lan();

/// Returns why it is impossible to listen on ::1 on this machine; empty if it is possible.
[[nodiscard]] std::string why_no_v6();

/// Returns why ask_silent_name_server() fails on this machine, as it does in a chroot; empty if it works.
[[nodiscard]] std::string why_no_own_name_server();

/// Returns why refuse_system_call() fails on this machine, as it does under qemu-user; empty if it works.
[[nodiscard]] std::string why_no_seccomp();

/// Returns a decorator that skips a test if `reason` returns a text, and prints this text.
[[nodiscard]] inline boost::unit_test::precondition skipped_if(std::string (*reason)()) {
    return boost::unit_test::precondition([reason](boost::unit_test::test_unit_id) {
        boost::test_tools::assertion_result result(reason().empty());
        result.message() << reason();
        return result;
    });
}

} // namespace phoenix::net::conformance
