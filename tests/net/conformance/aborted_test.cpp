// The kernel may end an operation with ECANCELED although nobody has cancelled it. That is a failure, not a stop.
#include <phoenix/net/file.hpp>

#include "child.hpp"
#include "folder.hpp"
#include "suite.hpp"
#include "talk.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <cerrno>
#include <cstdint>
#include <filesystem>
#include <string>

#include <sys/syscall.h>
#include <unistd.h>

namespace phoenix::net::conformance {

namespace {

task<> expect_no_thread(task<> work, std::string what) {
    const std::error_code code = co_await code_of(std::move(work));
    expect(code == errc::no_thread, what + ": expected errc::no_thread, found " + code.message());
}

task<> create_a_file(std::string path) {
    const file_options options{.access = file_access::read_write, .creation = file_creation::if_missing};
    const file created = co_await file::open(path, options);
}

task<> send_until_failure(stream& to) {
    const std::string text(1 << 20, 'x');
    for (;;) {
        co_await to.write(text);
    }
}

/// Makes the kernel cancel everything in the only ring of this process, without the driver's knowledge.
void abort_ring_operations() {
    // The kernel's io_uring_sync_cancel_reg and its constants, since the tests do not depend on liburing.
    const struct {
        std::uint64_t user_data = 0;
        std::int32_t descriptor = 0;
        std::uint32_t flags = 4; // IORING_ASYNC_CANCEL_ANY
        std::array<std::int64_t, 2> timeout{-1, -1};
        std::array<std::uint64_t, 4> padding{};
    } all;

    constexpr int sync_cancel = 24; // IORING_REGISTER_SYNC_CANCEL
    for (const auto& each : std::filesystem::directory_iterator("/proc/self/fd")) {
        if (std::filesystem::read_symlink(each) == "anon_inode:[io_uring]") {
            ::syscall(SYS_io_uring_register, std::stoi(each.path().filename()), sync_cancel, &all, 1);
        }
    }
}

task<> abort_socket_operations(bool has_ring) {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0), narrow_listener());
    connection pair = co_await connect_pair(door, narrow());
    // With a full backlog, a connect waits.
    listener_options small;
    small.backlog = 1;
    const listener full(here, endpoint::loopback_v4(0), small);
    const stream first = co_await connect(full.local_endpoint());
    const stream second = co_await connect(full.local_endpoint());
    if (!has_ring) {
        for (const long call :
             {SYS_accept4, SYS_connect, SYS_recvfrom, SYS_recvmsg, SYS_sendto, SYS_sendmsg}) {
            refuse_system_call(call, ECANCELED);
        }
    }
    scope waiting(here);
    waiting.spawn(expect_no_thread(accept_and_drop(door), "accept"));
    waiting.spawn(expect_no_thread(dial(full.local_endpoint()), "connect"));
    waiting.spawn(expect_no_thread(read_once(pair.client), "receive"));
    waiting.spawn(expect_no_thread(send_until_failure(pair.client), "send"));
    while (has_ring && !waiting.empty()) {
        co_await turns(1);
        abort_ring_operations();
    }
    co_await waiting.join();
}

} // namespace

CONFORMANCE_CASE(a_file_operation_without_a_thread_is_not_a_stop, needs_kernel | needs_thread_limit) {
    const folder scratch(row);
    BOOST_TEST(in_child([&] {
                   const auto world = row.open(loop_options());
                   forbid_threads();
                   world->run(expect_no_thread(create_a_file(scratch / "new"), "open"));
               }) == "");
}

CONFORMANCE_CASE(an_aborted_socket_operation_is_not_a_stop_and_is_not_repeated,
                 needs_kernel | needs_seccomp) {
    BOOST_TEST(in_child([&row] { row.open(loop_options())->run(abort_socket_operations(row.has_ring)); }) ==
               "");
}

} // namespace phoenix::net::conformance
