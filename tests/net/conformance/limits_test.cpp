#include <phoenix/net/deadline.hpp>
#include <phoenix/net/descriptor.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/net/with_scope.hpp>

#include "child.hpp"
#include "machine.hpp"
#include "suite.hpp"
#include "talk.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <exception>
#include <utility>

#include <netinet/in.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace phoenix::net::conformance {

namespace {

/// True under clang's UBSan, which uses a pipe to check whether an object's memory is readable. If no descriptor is
/// free for the pipe, UBSan reports valid objects as invalid.
#if defined(__has_feature)
#if __has_feature(undefined_behavior_sanitizer)
constexpr bool looks_through_pipes = true;
#else
constexpr bool looks_through_pipes = false;
#endif
#else
constexpr bool looks_through_pipes = false;
#endif

using namespace std::chrono_literals;

/// Lowers this child's descriptor limit. With io_uring, the new limit applies only to operations submitted afterwards.
void allow_few_descriptors() {
    const int next = ::dup(STDERR_FILENO);
    ::close(next);
    rlimit limit{};
    ::getrlimit(RLIMIT_NOFILE, &limit);
    limit.rlim_cur = static_cast<rlim_t>(next) + 50;
    expect(next > 0 && ::setrlimit(RLIMIT_NOFILE, &limit) == 0, "expected the limit to be lowered");
}

class descriptor_famine {
public:
    descriptor_famine() {
        for (int taken = ::dup(STDERR_FILENO); taken >= 0; taken = ::dup(STDERR_FILENO)) {
            taken_.push_back(taken);
        }
        expect(!taken_.empty() && errno == EMFILE, "expected the descriptors to run out");
    }

    void end() {
        for (const int each : std::exchange(taken_, {})) {
            ::close(each);
        }
    }

private:
    std::vector<int> taken_;
};

int plain_client() {
    return ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
}

void dial_plainly(int client, const endpoint& where) {
    expect(::connect(client, where.data(), where.size()) == 0, "expected the backlog to take the connection");
}

/// Runs in a child process, so it throws instead of using Boost.Test.
task<> run_out_of_descriptors() {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    const endpoint where = door.local_endpoint();
    {
        const connection all_is_well = co_await connect_pair(door);
        expect(all_is_well.server.is_open(), "expected a connection");
    }
    co_await turns(3);
    const int waiting_client = plain_client();
    descriptor_famine famine;
    dial_plainly(waiting_client, where);

    for (int round = 0; round < 3; ++round) {
        const std::error_code code = co_await code_of(accept_and_drop(door));
        expect(code == std::errc::too_many_files_open, "accept: expected EMFILE, found " + code.message());
        expect(retry_advice(code) == retry::later, "accept: expected advice to retry later");
        const std::uint64_t turns_before = here.statistics().turns;
        co_await sleep_for(10ms);
        const std::uint64_t turns_slept = here.statistics().turns - turns_before;
        expect(turns_slept < 10,
               "expected the loop to sleep, but it iterated " + std::to_string(turns_slept) + " times");
    }
    const std::error_code code = co_await code_of(dial(where));
    expect(code == std::errc::too_many_files_open, "connect: expected EMFILE, found " + code.message());

    famine.end();
    const stream accepted = co_await door.accept();
    sockaddr_in name{};
    socklen_t size = sizeof name;
    ::getsockname(waiting_client, reinterpret_cast<sockaddr*>(&name), &size);
    expect(accepted.peer_endpoint().port() == ntohs(name.sin_port),
           "expected the waiting client's connection");
}

task<> open_one_after_the_other() {
    file one = co_await file::open("/dev/null");
    descriptor_famine famine;
    for (int left = 3; left > 0; --left) {
        one.close();
        one = co_await file::open("/dev/null");
    }
    famine.end();
}

task<> meet_famine(listener& door, event& met) {
    const std::error_code code = co_await code_of(accept_and_drop(door));
    expect(code == std::errc::too_many_files_open, "accept: expected EMFILE, found " + code.message());
    met.set();
}

task<> last_for_one_accept(int client, endpoint where, event& met) {
    co_await turns(3);
    descriptor_famine famine;
    dial_plainly(client, where);
    co_await met.wait();
    famine.end();
}

/// The accept is already pending when the descriptors run out.
task<> run_out_while_accepting() {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    const endpoint where = door.local_endpoint();
    event met;
    co_await when_all(meet_famine(door, met), last_for_one_accept(plain_client(), where, met));
    const stream accepted = co_await door.accept();
    expect(accepted.is_open(), "expected the waiting client's connection");
}

task<> serve_both_directions(int peer) {
    co_await turns(3);
    std::array<char, 4096> page{};
    while (::read(peer, page.data(), page.size()) > 0) {
    }
    co_await turns(3);
    expect(::write(peer, "x", 1) == 1, "expected room for a byte");
}

task<> wait_without_descriptors() {
    std::array<int, 2> ends{};
    expect(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends.data()) == 0, "expected two sockets");
    const std::array<char, 4096> page{};
    while (::write(ends[0], page.data(), page.size()) > 0) {
    }
    descriptor_famine famine;
    co_await when_all(readable(ends[0]), net::writable(ends[0]), serve_both_directions(ends[1]));
    famine.end();
}

task<> look_up(std::string host, std::vector<endpoint>& found) {
    found = co_await resolve(host, 4711);
}

task<> look_up_silent(int number) {
    const std::string host = "nobody-answers-" + std::to_string(number) + ".example";
    std::vector<endpoint> found;
    co_await look_up(host, found);
}

task<> look_up_beside_silent(scope& others) {
    for (int number = 0; number < 20; ++number) {
        others.spawn(look_up_silent(number));
    }
    // Retries of names that nobody waits for any more.
    for (int retry = 0; retry < 400; ++retry) {
        co_await when_any(look_up_silent(20 + retry % 10), turns(1));
    }
    co_await sleep_for(std::chrono::milliseconds(50));
    std::vector<endpoint> found;
    co_await with_deadline(look_up("localhost", found), std::chrono::seconds(2));
    expect(!found.empty(), "expected the addresses of localhost");
}

task<> look_up_known() {
    std::vector<endpoint> found;
    co_await look_up("localhost", found);
    BOOST_TEST(!found.empty());
    for (const endpoint& each : found) {
        BOOST_TEST((each == endpoint::loopback_v4(4711) || each == endpoint::loopback_v6(4711)),
                   each.to_string());
    }
    co_await look_up("127.0.0.1", found);
    BOOST_TEST(found.size() == 1u);
    BOOST_TEST((found.front() == endpoint::loopback_v4(4711)));
    co_await look_up("::1", found);
    BOOST_TEST(found.size() == 1u);
    BOOST_TEST((found.front() == endpoint::loopback_v6(4711)));
}

task<> look_up_several() {
    std::vector<std::vector<endpoint>> found(20);
    std::vector<task<>> lookups;
    for (auto& each : found) {
        lookups.push_back(look_up("localhost", each));
    }
    co_await when_all(std::move(lookups));
    BOOST_TEST(std::ranges::none_of(found, [](const auto& each) { return each.empty(); }));
}

task<> look_up_at_port(std::uint16_t port) {
    const std::vector<endpoint> found = co_await resolve("localhost", port);
    BOOST_TEST(found.at(0).port() == port);
}

task<> give_up_at_once() {
    co_await when_any(look_up_at_port(2), turns(0));
}

task<> share_a_lookup() {
    co_await when_all(look_up_at_port(1), give_up_at_once(), look_up_at_port(3));
}

task<> cancel_lookups() {
    std::vector<endpoint> found;
    for (int round = 0; round < 50; ++round) {
        // Each round cancels its lookup one turn later than the round before.
        co_await when_any(look_up("localhost", found), turns(round));
    }
    co_await look_up("localhost", found);
    BOOST_TEST(!found.empty());
}

task<> keep_lookup_code(std::error_code& code) {
    std::vector<endpoint> found;
    code = co_await code_of(look_up("nosuchhost.invalid", found));
}

task<> look_up_with_zero_byte(std::error_code& code) {
    std::vector<endpoint> found;
    code = co_await code_of(look_up(std::string("127.0.0.1\0.evil.example", 23), found));
    BOOST_TEST(found.empty());
}

task<> look_up_without_descriptors() {
    std::vector<endpoint> found;
    descriptor_famine famine;
    const std::error_code code = co_await code_of(look_up("localhost", found));
    expect(code == std::errc::too_many_files_open, "resolve: expected EMFILE, found " + code.message());
    expect(retry_advice(code) == retry::later, "resolve: expected advice to retry later");
    famine.end();
    co_await look_up("localhost", found);
    expect(!found.empty(), "expected resolve to work once descriptors are free");
}

task<> begin_lookup(std::vector<endpoint>& found) {
    co_await when_any(look_up("localhost", found), turns(1));
}

} // namespace

CONFORMANCE_CASE(accept_and_connect_fail_while_no_descriptor_is_free, needs_kernel) {
    BOOST_TEST(in_child([&row] {
                   allow_few_descriptors();
                   row.open(loop_options())->run(run_out_of_descriptors());
               }) == "");
}

CONFORMANCE_CASE(a_pending_accept_fails_if_no_descriptor_is_free, needs_kernel) {
    BOOST_TEST(in_child([&row] {
                   allow_few_descriptors();
                   row.open(loop_options())->run(run_out_while_accepting());
               }) == "");
}

CONFORMANCE_CASE(a_wait_for_a_descriptor_needs_no_free_descriptor, needs_kernel) {
    if (looks_through_pipes) {
        return;
    }
    BOOST_TEST(in_child([&row] {
                   allow_few_descriptors();
                   row.open(loop_options())->run(wait_without_descriptors());
               }) == "");
}

CONFORMANCE_CASE(a_closed_file_frees_its_descriptor_for_the_next_open, needs_kernel | needs_files) {
    BOOST_TEST(in_child([&row] {
                   allow_few_descriptors();
                   row.open(loop_options())->run(open_one_after_the_other());
               }) == "");
}

CONFORMANCE_CASE(localhost_and_numeric_addresses_are_resolved, needs_kernel) {
    const auto world = row.open(loop_options());
    world->run(look_up_known());
    world->run(look_up_several());
    world->run(share_a_lookup());
}

CONFORMANCE_CASE(resolving_an_unknown_name_fails, needs_kernel | needs_own_network) {
    BOOST_TEST(in_child([&row] {
                   enter_own_network();
                   std::error_code code;
                   row.open(loop_options())->run(keep_lookup_code(code));
                   // Without a network, the resolver may not be able to tell that the name does not exist.
                   expect(code == errc::host_not_found || code == errc::resolve_try_again ||
                              code == errc::resolve_failed,
                          "expected an error of the resolver, found " + code.message());
               }) == "");
}

CONFORMANCE_CASE(a_silent_name_server_delays_neither_other_lookups_nor_the_shutdown,
                 needs_kernel | needs_own_name_server) {
    BOOST_TEST(in_child([&row] {
                   enter_own_network();
                   set_loopback(true);
                   ask_silent_name_server();
                   const auto began = std::chrono::steady_clock::now();
                   row.open(loop_options())->run(with_scope(look_up_beside_silent));
                   const auto took = std::chrono::steady_clock::now() - began;
                   expect(took < std::chrono::seconds(3),
                          "expected the loop to end without waiting for the name server");
               }) == "");
}

CONFORMANCE_CASE(resolve_refuses_names_that_contain_a_null_byte, needs_kernel) {
    std::error_code code;
    row.open(loop_options())->run(look_up_with_zero_byte(code));
    check_code(code, errc::invalid_endpoint);
}

CONFORMANCE_CASE(resolve_fails_while_no_descriptor_is_free, needs_kernel) {
    BOOST_TEST(in_child([&row] {
                   allow_few_descriptors();
                   row.open(loop_options())->run(look_up_without_descriptors());
               }) == "");
}

CONFORMANCE_CASE(resolve_fails_if_no_thread_can_be_started, needs_kernel | needs_seccomp) {
    BOOST_TEST(in_child([&row] {
                   const auto world = row.open(loop_options());
                   world->run(turns(3));
                   refuse_system_call(SYS_clone3, ENOSYS);
                   refuse_system_call(SYS_clone, EAGAIN);
                   std::error_code code;
                   world->run(keep_lookup_code(code));
                   expect(retry_advice(code) == retry::later,
                          "expected advice to retry later, found " + code.message());
               }) == "");
}

CONFORMANCE_CASE(creating_a_loop_fails_if_no_descriptor_is_free, needs_kernel) {
    if (looks_through_pipes) {
        return;
    }
    BOOST_TEST(in_child([&row] {
                   allow_few_descriptors();
                   descriptor_famine famine;
                   std::exception_ptr thrown;
                   try {
                       const auto world = row.open(loop_options());
                   } catch (const std::system_error&) {
                       thrown = std::current_exception();
                   }
                   famine.end();
                   std::string message;
                   try {
                       if (thrown) {
                           std::rethrow_exception(thrown);
                       }
                   } catch (const std::system_error& e) {
                       message = e.what();
                       expect(retry_advice(e.code()) == retry::later, "expected advice to retry later");
                   }
                   // A loop hosted in Asio needs an asio::io_context, whose constructor fails before the
                   // loop is created. Asio's error does not mention RLIMIT_NOFILE.
                   expect(!row.drives_itself || message.contains("RLIMIT_NOFILE"),
                          "expected a message that names RLIMIT_NOFILE, found " + message);
               }) == "");
}

CONFORMANCE_CASE(lookups_can_be_cancelled, needs_kernel) {
    row.open(loop_options())->run(cancel_lookups());
    // The loop's destructor waits at most 100 ms for a cancelled lookup.
    std::vector<endpoint> found;
    row.open(loop_options())->run(begin_lookup(found));
}

} // namespace phoenix::net::conformance
