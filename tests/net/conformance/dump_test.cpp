// loop::dump_tasks(), and the gdb command that prints the same text.
#include <phoenix/net/channel.hpp>
#include <phoenix/net/connect.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/shielded.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/net/with_scope.hpp>

#include "../temporary_folder.hpp"
#include "child.hpp"
#include "machine.hpp"
#include "suite.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <future>
#include <optional>
#include <sstream>
#include <string>
#include <thread>

#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <unistd.h>

namespace phoenix::net::conformance::dumps {

namespace {

/// Returns the dump without the coroutine in which some worlds wrap their task.
std::string dump_of(const loop& here) {
    std::string dump = here.dump_tasks();
    if (const std::size_t at = dump.find("    keep_failure at "); at != std::string::npos) {
        dump.erase(at, dump.find('\n', at) + 1 - at);
    }
    return dump;
}

/// Returns a dump with one line for each group, without files and lines: "2 tasks awaiting X < inner < outer".
std::string outline(const std::string& dump) {
    std::istringstream lines(dump);
    std::string text;
    for (std::string line; std::getline(lines, line);) {
        text += line.starts_with(' ') ? " < " + line.substr(4, line.find(" at ") - 4) : "\n" + line;
    }
    return text;
}

std::string position(int line) {
    return std::string(" at ") + __FILE__ + ":" + std::to_string(line) + "\n";
}

constexpr int inner_line = __LINE__ + 3;

task<> inner(event& gate) {
    co_await gate.wait();
}

constexpr int outer_line = __LINE__ + 4;

task<> outer(event& gate) {
    co_await yield();
    co_await inner(gate);
}

task<std::string> look(loop& here) {
    co_return dump_of(here);
}

/// Lets the tasks that were just spawned reach their waits.
task<> settle() {
    for (int i = 0; i < 4; ++i) {
        co_await yield();
    }
}

template <class Make>
task<> await(Make make) {
    if constexpr (std::is_void_v<detail::awaited_t<decltype(make())>>) {
        co_await make();
    } else {
        [[maybe_unused]] const auto result = co_await make();
    }
}

struct foreign_work {
    [[nodiscard]] bool await_ready() const noexcept { return false; }

    [[nodiscard]] bool await_suspend(std::coroutine_handle<> handle) const noexcept {
        if (parked != nullptr) {
            *parked = handle;
        }
        return parked != nullptr;
    }

    void await_resume() const noexcept {}

    std::coroutine_handle<>* parked = nullptr;
};

task<> group_equal_stacks(loop& here) {
    event gate;
    scope children(here);
    children.spawn(inner(gate));
    for (int i = 0; i < 1000; ++i) {
        children.spawn(outer(gate));
    }
    co_await settle();
    const std::string expected = "1000 tasks awaiting event::awaiter\n    inner" + position(inner_line) +
                                 "    outer" + position(outer_line) +
                                 "1 task awaiting event::awaiter\n    inner" + position(inner_line) +
                                 "1 task running\n    group_equal_stacks at " + __FILE__ + "\n";
    BOOST_TEST(dump_of(here) == expected);
    gate.set();
    BOOST_TEST(dump_of(here) == expected, "a task that was woken waits until it is resumed");
    co_await children.join();
    BOOST_TEST(outline(dump_of(here)) == "\n1 task running < group_equal_stacks");
}

task<> name_awaitables(loop& here) {
    listener door(here, endpoint::loopback_v4(0));
    const endpoint address = door.local_endpoint();
    stream client = co_await connect(address);
    const stream server = co_await door.accept();
    channel<int> numbers(1);
    semaphore permits(0);
    std::coroutine_handle<> parked;
    scope children(here);
    children.spawn(await([&] { return door.accept(); }));
    children.spawn(await([&] { return client.read_some(); }));
    children.spawn(await([&] { return numbers.receive(); }));
    children.spawn(await([&] { return permits.acquire(); }));
    children.spawn(await([] { return sleep_for(std::chrono::hours(1)); }));
    children.spawn(await([&] { return foreign_work{&parked}; }));
    co_await settle();
    const std::string dump = dump_of(here);
    for (const std::string name : {"awaiting listener::accept_awaiter", "awaiting stream::read_some_awaiter",
                                   "awaiting channel<int>::receiver", "awaiting semaphore::awaiter",
                                   "awaiting sleep_awaiter", "foreign_work"}) {
        BOOST_TEST(dump.contains(name + "\n"), name << " is missing in\n" << dump);
    }
    parked.resume();
    co_await children.close();
}

task<> name_file_operation(loop& here) {
    std::string dump;
    here.post([&] { dump = dump_of(here); });
    co_await list_directory("/");
    BOOST_TEST(dump.starts_with("1 task awaiting op_awaiter<"), dump);
    BOOST_TEST(outline(dump).ends_with("< list_directory < name_file_operation"), dump);
}

task<> body(scope& children, event& gate) {
    children.spawn(inner(gate));
    co_await children.join();
}

task<> combine(event& gate, event& stopping) {
    co_await when_all(yield(), with_deadline(inner(gate), std::chrono::hours(1)),
                      shielded(outer(gate), stopping));
}

task<> follow_branches(loop& here) {
    event gate;
    event stopping;
    scope children(here);
    children.spawn(combine(gate, stopping));
    children.spawn(with_scope(body, std::ref(gate)));
    co_await settle();
    // The first member of when_all has ended, but still exists.
    BOOST_TEST(outline(dump_of(here)) ==
               "\n1 task awaiting event::awaiter < inner"
               "\n1 task awaiting event::awaiter < inner < as_task < when_all < combine"
               "\n1 task awaiting event::awaiter < inner < outer < as_task < when_all < combine"
               "\n1 task awaiting scope::join_awaiter < body < run_with_scope"
               "\n1 task running < follow_branches");
    gate.set();
    co_await children.join();
}

task<> show_running(loop& here) {
    const std::string nested = co_await look(here);
    BOOST_TEST(outline(nested) == "\n1 task running < look < show_running");
    // The first member has not suspended yet, and the second has not started.
    const auto first = co_await when_any(look(here), look(here));
    BOOST_TEST(outline(std::get<0>(first)) == "\n1 task running < look < when_any < show_running");

    foreign_work work;
    co_await work;
    BOOST_TEST(outline(dump_of(here)) == "\n1 task running < show_running");
    std::coroutine_handle<> parked;
    work.parked = &parked;
    here.post([&] { parked.resume(); });
    co_await work;
    BOOST_TEST(outline(dump_of(here)) == "\n1 task running < show_running");
}

// --- gdb ------------------------------------------------------------------------------------------------

std::string output_of(const std::string& command) {
    FILE* const pipe = ::popen((command + " 2>&1 </dev/null").c_str(), "r"); // NOLINT(cert-env33-c)
    expect(pipe != nullptr, "expected a shell");
    std::string output;
    for (int c = std::fgetc(pipe); c != EOF; c = std::fgetc(pipe)) {
        output += static_cast<char>(c);
    }
    ::pclose(pipe);
    return output;
}

std::string why_no_gdb() {
    if (std::getenv("PHOENIX_SOURCE") == nullptr) {
        return "PHOENIX_SOURCE does not name the source tree, which has the script for gdb";
    }
    if (output_of("gdb -batch -nx -ex 'python print(6 * 7)'") != "42\n") {
        return "gdb with Python is not installed";
    }
    return in_child([] { expect(::ptrace(PTRACE_TRACEME, 0, nullptr, nullptr) == 0, "ptrace is refused"); });
}

/// Throws unless the script prints exactly `expected`. `--readnever` hides the debug information.
void expect_from_gdb(const std::string& target, const std::string& expected) {
    const char* const source = std::getenv("PHOENIX_SOURCE");
    const auto script = std::filesystem::path(source != nullptr ? source : "") / "net/phoenix-gdb.py";
    const std::string output = output_of("gdb -batch -nx --readnever -x '" + script.string() +
                                         "' -ex 'echo <' -ex phoenix-tasks -ex 'echo >' " + target);
    expect(output.contains("<" + expected + ">"), "expected\n" + expected + "from gdb, but found\n" + output);
}

/// Has gdb examine this process while `hung` waits for events and this task is running.
task<> examine(loop& hung) {
    loop& here = co_await this_loop();
    std::promise<std::string> dump;
    hung.post([&] { dump.set_value(hung.dump_tasks()); });
    const std::string expected = "Loop 1:\n" + dump.get_future().get() + "Loop 2:\n" + here.dump_tasks();
    const testing::temporary_folder folder;
    const std::string process = std::to_string(::getpid());
    ::prctl(PR_SET_PTRACER, PR_SET_PTRACER_ANY);
    // The core file would contain the terabytes that a sanitizer reserves.
    if (PHOENIX_UNDER_ASAN || PHOENIX_UNDER_TSAN) {
        expect_from_gdb("-p " + process, expected);
    } else {
        expect_from_gdb("-ex 'gcore " + folder / "core" + "' -p " + process, expected);
        expect_from_gdb("/proc/" + process + "/exe " + folder / "core", expected);
    }
}

task<> hang(std::promise<void>& is_hung, std::coroutine_handle<>& parked) {
    loop& here = co_await this_loop();
    event gate;
    event stopping;
    scope children(here);
    children.spawn(outer(gate));
    children.spawn(outer(gate));
    children.spawn(combine(gate, stopping));
    children.spawn(await([&] { return foreign_work{&parked}; }));
    co_await settle();
    is_hung.set_value();
    co_await children.join();
}

} // namespace

CONFORMANCE_CASE(a_dump_counts_equal_stacks_and_gives_the_line_of_each_await, needs_nothing) {
    const auto world = row.open(loop_options());
    BOOST_TEST(world->here().dump_tasks() == "");
    world->run(group_equal_stacks(world->here()));
    BOOST_TEST(world->here().dump_tasks() == "");
}

CONFORMANCE_CASE(a_dump_names_what_each_task_awaits, needs_nothing) {
    const auto world = row.open(loop_options());
    world->run(name_awaitables(world->here()));
}

CONFORMANCE_CASE(a_dump_from_a_posted_call_shows_a_file_operation, needs_files) {
    const auto world = row.open(loop_options());
    world->run(name_file_operation(world->here()));
}

CONFORMANCE_CASE(a_dump_continues_the_stack_of_a_branch_with_its_awaiter, needs_nothing) {
    const auto world = row.open(loop_options());
    world->run(follow_branches(world->here()));
}

CONFORMANCE_CASE(a_dump_shows_its_caller_as_running, needs_nothing) {
    const auto world = row.open(loop_options());
    world->run(show_running(world->here()));
}

BOOST_AUTO_TEST_CASE(gdb_prints_the_dump_of_each_loop_of_a_hung_process_and_of_its_core,
                     *skipped_if(why_no_gdb)) {
    BOOST_TEST(in_child([] {
                   // The first loop never ends, so it is never destroyed.
                   static loop& hung = *new loop;
                   static std::promise<void> is_hung;
                   static std::coroutine_handle<> parked;
                   std::thread([] { hung.run(hang(is_hung, parked)); }).detach();
                   is_hung.get_future().wait();
                   std::optional<loop> destroyed(std::in_place);
                   loop examining;
                   destroyed.reset();
                   examining.run(examine(hung));
               }) == "");
}

} // namespace phoenix::net::conformance::dumps
