// Tests known pitfalls of io_uring and of fork(), and checks which driver is in use.
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/net/with_scope.hpp>

#include "../temporary_folder.hpp"
#include "child.hpp"
#include "machine.hpp"
#include "suite.hpp"
#include "talk.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <functional>
#include <memory>

#include <sys/socket.h>
#include <unistd.h>

namespace phoenix::net::conformance {

namespace {

task<> open_many(listener& door, std::size_t count, std::vector<connection>& pairs) {
    for (std::size_t left = count; left > 0; --left) {
        connection pair = co_await connect_pair(door);
        pairs.push_back(std::move(pair));
    }
}

void send_behind(stream& from, std::string_view text) {
    BOOST_TEST(::send(from.native_descriptor(), text.data(), text.size(), MSG_NOSIGNAL) ==
               static_cast<ssize_t>(text.size()));
}

// --- Overflow of the completion queue -------------------------------------------------------------------

std::string said_in(int round, std::size_t size) {
    std::string text = "round " + std::to_string(10 + round);
    text.append(size - text.size(), static_cast<char>('a' + round));
    return text;
}

task<> expect_rounds(stream& from, int rounds, std::size_t size, std::size_t& heard) {
    for (int round = 0; round < rounds; ++round) {
        const std::string text = co_await read_text(from, size);
        BOOST_TEST((text == said_in(round, size)));
        ++heard;
    }
}

task<> complete_more_than_fits(scope& readers, std::size_t count, std::size_t size) {
    constexpr int rounds = 10;
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    std::vector<connection> pairs;
    co_await open_many(door, count, pairs);
    std::size_t heard = 0;
    for (connection& each : pairs) {
        readers.spawn(expect_rounds(each.server, rounds, size, heard));
    }
    co_await turns(5);
    for (int round = 0; round < rounds; ++round) {
        // All data arrives between two turns (iterations) of the loop.
        for (connection& each : pairs) {
            send_behind(each.client, said_in(round, size));
        }
        // This submits a new operation while completions are waiting for room in the completion queue.
        listener another(here, endpoint::loopback_v4(0));
        const connection pair = co_await connect_pair(another);
        BOOST_TEST(pair.client.is_open());
    }
    co_await readers.join();
    BOOST_TEST(heard == count * rounds);
}

task<> close_while_many_arrive(std::size_t count, std::size_t closed_before) {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    const endpoint where = door.local_endpoint();
    const connection first = co_await connect_pair(door);
    std::vector<listener> others;
    for (std::size_t left = closed_before; left > 0; --left) {
        others.emplace_back(here, endpoint::loopback_v4(0));
    }
    co_await turns(2);
    std::vector<int> clients;
    for (std::size_t left = count; left > 0; --left) {
        const int client = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
        expect(::connect(client, where.data(), where.size()) == 0,
               "expected the backlog to take the connection");
        clients.push_back(client);
    }
    // The driver must close the connections that the kernel has already accepted. Closing the other listeners may fill
    // the submission queue. The driver then processes completions to make room, and learns of these connections early.
    others.clear();
    door.close();
    co_await turns(20);
    for (const int each : clients) {
        ::close(each);
    }
}

// --- A multishot receive runs out of buffers (ENOBUFS) --------------------------------------------------

task<> collect(stream& from, std::size_t size, std::string& all) {
    while (all.size() < size) {
        const auto data = co_await from.read_some();
        BOOST_TEST(!data.empty());
        all += text_of(data);
        // Until the next read, the stream keeps the receive buffer that contains `data`.
        co_await turns(static_cast<int>(all.size() % 3));
    }
}

task<> run_out_of_buffers(scope& readers, std::size_t count) {
    constexpr std::size_t each_bytes = 20'000;
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    std::vector<connection> pairs;
    co_await open_many(door, count, pairs);
    std::vector<std::string> found(count);
    const std::string sent = text_of(pattern(each_bytes, 60));
    // Each of the two server streams in `holders` keeps a receive buffer until its next read.
    std::vector<connection> holders;
    co_await open_many(door, 2, holders);
    for (connection& each : holders) {
        send_behind(each.client, "keep this");
        const auto kept = co_await each.server.read_some();
        BOOST_TEST(text_of(kept) == "keep this");
    }
    for (std::size_t i = 0; i < count; ++i) {
        readers.spawn(collect(pairs[i].server, each_bytes, found[i]));
    }
    co_await turns(3);
    for (connection& each : pairs) {
        send_behind(each.client, sent);
    }
    co_await readers.join();
    BOOST_TEST(std::ranges::all_of(found, [&sent](const std::string& each) { return each == sent; }));
    // The two streams that kept a buffer receive later data, too.
    for (connection& each : holders) {
        send_behind(each.client, "more");
        const std::string more = co_await read_text(each.server, 4);
        BOOST_TEST(more == "more");
    }
    for (connection& each : pairs) {
        send_behind(each.client, "again");
        const std::string again = co_await read_text(each.server, 5);
        BOOST_TEST(again == "again");
    }
}

task<> read_slowly(stream& from) {
    for (;;) {
        [[maybe_unused]] const auto data = co_await from.read_some();
        co_await next_turn();
    }
}

task<> read_beside_busy_streams(scope& readers, std::vector<connection>* busy) {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    co_await open_many(door, 16, *busy);
    connection quiet = co_await connect_pair(door);
    const std::string sent = text_of(pattern(60'000, 60));
    for (connection& each : *busy) {
        send_behind(each.client, sent);
        readers.spawn(read_slowly(each.server));
    }
    std::uint64_t turns_max = 0;
    for (int round = 0; round < 5; ++round) {
        const std::uint64_t before = here.statistics().turns;
        send_behind(quiet.client, "ping");
        const std::string found = co_await read_text(quiet.server, 4);
        BOOST_TEST(found == "ping");
        turns_max = std::max(turns_max, here.statistics().turns - before);
    }
    BOOST_TEST(turns_max <= 4U);
    readers.cancel();
    co_await readers.join();
}

task<> release_buffers() {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    connection pair = co_await connect_pair(door);
    here.release_memory();
    const std::size_t before = resident_bytes();
    for (std::size_t left = 2 * std::size_t{here.options().receive_buffers}; left > 0; --left) {
        send_behind(pair.client, "light");
        const std::string found = co_await read_text(pair.server, 5);
        BOOST_TEST(found == "light");
    }
    constexpr std::size_t freed_min = 2UL * 1024 * 1024;
    BOOST_TEST((resident_bytes() + freed_min < before || !is_fast_build));
}

// --- A ring inherited through fork() --------------------------------------------------------------------

task<> open_door(std::unique_ptr<listener>& door, std::unique_ptr<connection>& pair) {
    loop& here = co_await this_loop();
    door = std::make_unique<listener>(here, endpoint::loopback_v4(0));
    connection made = co_await connect_pair(*door);
    pair = std::make_unique<connection>(std::move(made));
}

task<> look_up() {
    const auto found = co_await resolve("localhost", 80);
    expect(!found.empty(), "expected localhost to be known");
}

/// Lists a folder. Every driver does this on one of its file I/O threads.
task<> list_a_folder() {
    const testing::temporary_folder directory;
    const auto names = co_await list_directory(directory.path());
    expect(names.empty(), "expected an empty folder");
}

task<> talk_over(connection& pair) {
    co_await pair.client.write("ping");
    const std::string ping = co_await read_text(pair.server, 4);
    expect(ping == "ping", "expected ping, found " + ping);
    co_await pair.server.write("pong");
    const std::string pong = co_await read_text(pair.client, 4);
    expect(pong == "pong", "expected pong, found " + pong);
}

// --- A full submission queue ----------------------------------------------------------------------------

/// Reads a file while `count` other files are being closed. If the submission queue fills up, the driver processes
/// completions early to make room. If the read is among them, the loop must resume this task before going to sleep.
task<> read_behind_closes(std::string path, std::size_t count) {
    file_options options;
    options.access = file_access::read_write;
    options.creation = file_creation::if_missing;
    file kept = co_await file::open(path, options);
    co_await kept.write_at(0, "text");
    std::vector<file> others;
    for (std::size_t left = count; left > 0; --left) {
        file one = co_await file::open("/dev/null");
        others.push_back(std::move(one));
    }
    others.clear();
    std::array<std::byte, 4> room{};
    const std::size_t taken = co_await kept.read_at(0, room);
    BOOST_TEST(taken == room.size());
}

std::error_code code_of_run(world& inherited, task<> work) {
    try {
        inherited.run(std::move(work));
    } catch (const std::system_error& e) {
        return e.code();
    }
    return {};
}

} // namespace

CONFORMANCE_CASE(trap_cq_overflow, needs_kernel) {
    loop_options small;
    small.ring_entries = 8;
    row.open(small)->run(with_scope(complete_more_than_fits, std::size_t{500}, std::size_t{8}));
    // Newer kernels process fewer operations at a time, so the run above may not overflow the completion queue.
    // Here, each receive produces many completions: one for each small buffer that it fills.
    small.receive_buffers = 4096;
    small.receive_buffer_bytes = 1024;
    row.open(small)->run(with_scope(complete_more_than_fits, std::size_t{100}, std::size_t{20'000}));
}

CONFORMANCE_CASE(completions_are_not_missed_when_the_submission_queue_is_full, needs_kernel | needs_files) {
    const testing::temporary_folder directory;
    loop_options small;
    small.ring_entries = 8;
    for (std::size_t count = 1; count < 40; ++count) {
        row.open(small)->run(read_behind_closes(directory / "file", count));
    }
}

CONFORMANCE_CASE(closing_a_listener_while_connections_arrive_does_not_leak_descriptors, needs_kernel) {
    loop_options small;
    small.ring_entries = 8;
    const auto world = row.open(small);
    const std::size_t before = open_descriptors();
    for (int round = 0; round < 20; ++round) {
        world->run(close_while_many_arrive(100, static_cast<std::size_t>(round)));
        BOOST_TEST(open_descriptors() == before);
        world->run(small_talk());
    }
}

CONFORMANCE_CASE(trap_multishot_enobufs, needs_kernel) {
    for (const std::uint32_t buffers : {2U, 4U}) {
        loop_options few;
        few.receive_buffers = buffers;
        few.receive_buffer_bytes = 1024;
        row.open(few)->run(with_scope(run_out_of_buffers, std::size_t{64}));
    }
}

CONFORMANCE_CASE(busy_streams_do_not_starve_another_stream_of_receive_buffers, needs_kernel | needs_ring) {
    loop_options few;
    few.receive_buffers = 4;
    few.receive_buffer_bytes = 1024;
    const auto here = row.open(few);
    std::vector<connection> busy;
    here->run(with_scope(read_beside_busy_streams, &busy));
}

CONFORMANCE_CASE(receive_buffers_are_freed_on_request_and_return_under_load, needs_kernel | needs_ring) {
    const auto world = row.open(loop_options());
    for (int round = 0; round < 2; ++round) {
        world->run(with_scope(run_out_of_buffers, std::size_t{300}));
        world->run(release_buffers());
    }
}

CONFORMANCE_CASE(trap_ring_after_fork, needs_kernel) {
    const std::size_t before = open_descriptors();
    auto inherited = row.open(loop_options());
    std::unique_ptr<listener> door;
    std::unique_ptr<connection> pair;
    inherited->run(open_door(door, pair));
    // After these calls, both streams have a pending receive, and the threads for lookups and file I/O exist.
    inherited->run(talk_over(*pair));
    inherited->run(look_up());
    inherited->run(list_a_folder());
    BOOST_TEST(in_child([&] {
                   auto own = row.open(loop_options());
                   own->run(small_talk());
                   own->run(list_a_folder());
                   if (row.drives_itself) {
                       const endpoint where = door->local_endpoint();
                       const std::error_code code = code_of_run(*inherited, dial(where));
                       expect(code == errc::loop_after_fork,
                              "expected errc::loop_after_fork, found " + code.message());
                       const std::error_code again = code_of_run(*inherited, talk_over(*pair));
                       expect(again == errc::loop_after_fork,
                              "expected the second run to throw errc::loop_after_fork, found " +
                                  again.message());
                       pair->server.reset();
                       pair.reset();
                       door.reset();
                       inherited.reset();
                   }
                   own->run(small_talk());
                   own.reset();
                   // Only the pipe to the parent is left.
                   expect(!row.drives_itself || open_descriptors() == before + 1,
                          "expected no descriptor of the parent, found " + describe_descriptors());
               }) == "");
    linger setting{};
    socklen_t size = sizeof setting;
    BOOST_TEST(::getsockopt(pair->server.native_descriptor(), SOL_SOCKET, SO_LINGER, &setting, &size) == 0);
    BOOST_TEST(setting.l_onoff == 0);
    inherited->run(talk_over(*pair));
    inherited->run(list_a_folder());
    inherited->run(small_talk());
}

task<> use_threads() {
    co_await list_a_folder();
    const auto found = co_await with_deadline(resolve("localhost", 80), std::chrono::seconds(5));
    expect(!found.empty(), "expected an address of localhost");
}

CONFORMANCE_CASE(a_hosted_loop_can_list_directories_and_resolve_names_in_a_forked_child, needs_kernel) {
    if (row.drives_itself) {
        return;
    }
    auto inherited = row.open(loop_options());
    inherited->run(use_threads());
    BOOST_TEST(in_child([&] {
                   inherited->notify_fork(world::fork_stage::child);
                   inherited->run(use_threads());
                   inherited.reset();
               }) == "");
}

CONFORMANCE_CASE(destroying_a_listener_in_a_forked_child_does_not_affect_the_parent, needs_kernel) {
    if (row.drives_itself) {
        return;
    }
    auto inherited = row.open(loop_options());
    auto door = std::make_unique<listener>(inherited->here(), endpoint::loopback_v4(0));
    const endpoint where = door->local_endpoint();
    inherited->notify_fork(world::fork_stage::prepare);
    BOOST_TEST(in_child([&] {
                   inherited->notify_fork(world::fork_stage::child);
                   door.reset();
               }) == "");
    inherited->notify_fork(world::fork_stage::parent);
    BOOST_CHECK_NO_THROW(inherited->run(dial(where)));
    door.reset();
}

CONFORMANCE_CASE(a_forked_child_does_not_run_tasks_or_posted_calls_of_the_parent, needs_kernel) {
    if (!row.drives_itself) {
        return;
    }
    auto inherited = row.open(loop_options());
    bool ran = false;
    const auto note = [](bool& seen) -> task<> {
        seen = true;
        co_return;
    };
    inherited->run(turns(3));
    inherited->here().post([&ran] { ran = true; });
    inherited->here().spawn(note(ran));
    BOOST_TEST(in_child([&] {
                   inherited.reset();
                   expect(!ran, "expected the parent's tasks and calls not to run");
               }) == "");
    BOOST_TEST(!ran);
    inherited->run(turns(3));
    BOOST_TEST(ran);
}

CONFORMANCE_CASE(a_loop_uses_the_kernel_interface_of_its_driver, needs_kernel) {
    const std::size_t rings = open_descriptors("anon_inode:[io_uring]");
    const std::size_t polls = open_descriptors("anon_inode:[eventpoll]");
    const auto world = row.open(loop_options());
    BOOST_TEST(world->here().driver_name() == row.driver_name);
    world->run(small_talk());
    BOOST_TEST(open_descriptors("anon_inode:[io_uring]") == rings + (row.has_ring ? 1 : 0));
    // Each loop has one for readable() and writable().
    BOOST_TEST(open_descriptors("anon_inode:[eventpoll]") == polls + (row.has_ring ? 1 : 2));
}

} // namespace phoenix::net::conformance
