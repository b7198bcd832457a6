#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/net/when_any.hpp>

#include "conformance/talk.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

BOOST_AUTO_TEST_SUITE(sim_files_test)

namespace {

using namespace phoenix::net;
using conformance::code_of;
using namespace std::chrono_literals;

constexpr std::uint32_t always = 1'000'000;

file_options writable() {
    file_options options;
    options.access = file_access::read_write;
    options.creation = file_creation::if_missing;
    return options;
}

std::span<const std::byte> bytes_of(std::string_view text) {
    return std::as_bytes(std::span(text));
}

task<> put(file& into, std::uint64_t offset, std::string text) {
    co_await into.write_at(offset, bytes_of(text));
}

task<std::string> content_of(const file& from) {
    const std::uint64_t size = co_await from.size();
    std::string text(size, '?');
    const std::span<char> room(text);
    const std::size_t taken = co_await from.read_at(0, std::as_writable_bytes(room));
    text.resize(taken);
    co_return text;
}

task<> read_and_drop(const file& from) {
    const std::string dropped = co_await content_of(from);
}

task<> within(task<> work, nanoseconds time) {
    co_await with_deadline(std::move(work), time);
}

task<std::string> words_of(task<> work) {
    std::string words;
    try {
        co_await std::move(work);
    } catch (const std::system_error& e) {
        words = e.what();
    }
    co_return words;
}

task<> keep_failure(task<> work, std::optional<std::string>& ended) {
    const std::string words = co_await words_of(std::move(work));
    ended = words;
}

sim::plan with(const std::function<void(sim::disk_plan&)>& change) {
    sim::plan options;
    options.disk.jitter = 0ns;
    options.disk.tail_rate = 0;
    options.short_rate = 0;
    change(options.disk);
    return options;
}

/// A world with one node. Its disk takes a constant time for each kind of operation.
struct alone {
    explicit alone(const sim::plan& options = with([](sim::disk_plan&) {}))
        : all(1, options), node(all.add_node()) {}

    std::string run(task<> work) {
        std::optional<std::string> ended;
        node.here().spawn(keep_failure(std::move(work), ended));
        BOOST_TEST_REQUIRE(all.run_until([&] { return ended.has_value(); }, 1h));
        return *ended;
    }

    void behave(const std::function<void(sim::disk_plan&)>& change) {
        all.change_disk(node, with(change).disk);
    }

    sim::world all;
    sim::node& node;
};

task<> measure_time(sim::world& all) {
    const nanoseconds begun = all.elapsed();
    file made = co_await file::open("/a", writable());
    const nanoseconds opened = all.elapsed();
    co_await put(made, 0, "text");
    const nanoseconds written = all.elapsed();
    co_await made.sync_data();
    const nanoseconds synced = all.elapsed();
    BOOST_TEST((opened - begun == 20us));
    BOOST_TEST((written - opened == 20us));
    BOOST_TEST((synced - written == 200us));
}

task<> change_soon(std::string& text) {
    co_await sleep_for(10us);
    text = "new";
}

task<> look_soon(const std::string& text) {
    co_await sleep_for(10us);
    BOOST_TEST(text != "000");
    BOOST_TEST(text != "old");
    BOOST_TEST(text != "new");
}

task<> write_it(file& into, const std::string& text) {
    co_await into.write_at(0, bytes_of(text));
}

task<> read_it(const file& from, std::string& text) {
    const std::span<char> room(text);
    const std::size_t taken = co_await from.read_at(0, std::as_writable_bytes(room));
    BOOST_TEST(taken == text.size());
}

/// Makes a deliberate mistake: changes a buffer during a write, although the kernel owns it until the write ends.
task<> change_while_it_is_written(std::set<std::string>& written) {
    file made = co_await file::open("/a", writable());
    std::string text = "old";
    co_await when_all(write_it(made, text), change_soon(text));
    std::string found = "000";
    co_await when_all(read_it(made, found), look_soon(found));
    written.insert(found);
}

task<> stand_still(alone& here) {
    file made = co_await file::open("/a", writable());
    const nanoseconds before = here.all.elapsed();
    here.all.stall_disk(here.node, 1s);
    // The stalled disk has not started this write, so the write can be cancelled.
    const std::error_code stopped = co_await code_of(within(put(made, 0, "old"), 10ms));
    BOOST_TEST((stopped == errc::timed_out));
    BOOST_TEST((here.all.elapsed() - before == 10ms));
    co_await put(made, 0, "new");
    BOOST_TEST((here.all.elapsed() - before >= 1s));
    const std::string found = co_await content_of(made);
    BOOST_TEST(found == "new");
    here.behave([](sim::disk_plan& options) { options.stall_rate = always; });
    const nanoseconds begun = here.all.elapsed();
    // This write stalls the disk. The cancellation comes after the write has started, so the write still completes.
    co_await when_any(put(made, 0, "end"), sleep_for(1us));
    here.behave([](sim::disk_plan&) {});
    BOOST_TEST((here.all.elapsed() - begun > 20us));
    const std::string written = co_await content_of(made);
    BOOST_TEST(written == "end");
}

task<> write_in_parts() {
    file made = co_await file::open("/a", writable());
    std::string text;
    while (text.size() < 20'000) {
        text += std::to_string(text.size()) + " ";
    }
    co_await put(made, 0, text);
    const std::string found = co_await content_of(made);
    BOOST_TEST(found == text);
}

task<> fail_to_write(alone& here) {
    file made = co_await file::open("/a", writable());
    co_await put(made, 0, std::string(4096, 'a'));
    here.behave([](sim::disk_plan& options) { options.write_error_rate = always; });
    const std::string words = co_await words_of(put(made, 0, std::string(4096, 'b')));
    BOOST_TEST(words.contains("write 4096 bytes at 0 of /a"), words);
    BOOST_TEST(here.all.counted_on_disks().write_errors == 1U);
    here.behave([](sim::disk_plan&) {});
    const std::string part = co_await content_of(made);
    const std::size_t written = part.find('a');
    BOOST_TEST(part == std::string(written, 'b') + std::string(4096 - written, 'a'));
    // Unlike a failed synchronization, a failed write does not make later writes fail.
    co_await put(made, 0, std::string(4096, 'c'));
    co_await made.sync_data();
    here.behave([](sim::disk_plan& options) { options.read_error_rate = always; });
    const std::error_code read = co_await code_of(read_and_drop(made));
    BOOST_TEST((read == make_error(EIO)));
}

task<> fill(alone& here) {
    file made = co_await file::open("/a", writable());
    const std::error_code code = co_await code_of(put(made, 0, std::string(4096, 'a')));
    BOOST_TEST((code == make_error(ENOSPC)));
    const std::uint64_t size = co_await made.size();
    BOOST_TEST(size == 1024U);
    BOOST_TEST(here.all.counted_on_disks().full == 1U);
}

task<> fail_to_sync(alone& here) {
    file made = co_await file::open("/a", writable());
    file other = co_await file::open("/b", writable());
    co_await put(made, 0, "text");
    here.behave([](sim::disk_plan& options) { options.sync_error_rate = always; });
    const std::error_code failed = co_await code_of(made.sync_data());
    BOOST_TEST((failed == make_error(EIO)));
    const std::error_code no_directory = co_await code_of(sync_directory("/"));
    BOOST_TEST((no_directory == make_error(EIO)));
    here.behave([](sim::disk_plan&) {});
    const std::uint64_t syncs = here.all.counted_on_disks().syncs;
    const std::error_code again = co_await code_of(made.sync_data());
    BOOST_TEST((again == make_error(EIO)));
    const std::error_code written = co_await code_of(put(made, 0, "more"));
    BOOST_TEST((written == make_error(EIO)));
    const std::error_code cut = co_await code_of(made.resize(0));
    BOOST_TEST((cut == make_error(EIO)));
    const std::error_code taken = co_await code_of(made.preallocate(0, 100));
    BOOST_TEST((taken == make_error(EIO)));
    const std::string words = co_await words_of(made.sync_data());
    BOOST_TEST(words.contains("an earlier synchronization failed"), words);
    // These calls failed without sending a request to the disk.
    BOOST_TEST(here.all.counted_on_disks().syncs == syncs);
    co_await read_and_drop(made);
    co_await put(other, 0, "text");
    co_await other.sync_data();
    co_await sync_directory("/");
}

task<> sync_at_once(alone& here) {
    file made = co_await file::open("/a", writable());
    co_await put(made, 0, "text");
    co_await when_all(made.sync_data(), made.sync_data(), made.sync_data());
    BOOST_TEST(here.all.counted_on_disks().syncs == 2U);
    co_await made.sync_data();
    BOOST_TEST(here.all.counted_on_disks().syncs == 3U);
    // Both calls must fail, although Linux reports a failed fsync only once per descriptor.
    here.behave([](sim::disk_plan& options) { options.sync_error_rate = always; });
    const auto failed = co_await when_all(code_of(made.sync_data()), code_of(made.sync_data()));
    BOOST_TEST((std::get<0>(failed) == make_error(EIO)));
    BOOST_TEST((std::get<1>(failed) == make_error(EIO)));
    BOOST_TEST(here.all.counted_on_disks().syncs == 4U);
}

task<> stop_syncs(alone& here) {
    file made = co_await file::open("/a", writable());
    co_await put(made, 0, "text");
    // This call is cancelled before its synchronization starts.
    here.all.stall_disk(here.node, 1ms);
    const std::error_code waiting = co_await code_of(within(made.sync_data(), 100us));
    BOOST_TEST((waiting == errc::timed_out));
    BOOST_TEST(here.all.counted_on_disks().syncs == 0U);
    co_await put(made, 0, "more");
    // This call is cancelled while its synchronization runs.
    co_await when_any(made.sync_data(), sleep_for(100us));
    BOOST_TEST(here.all.counted_on_disks().syncs == 1U);
    co_await put(made, 0, "last");
    co_await made.resize(4);
    co_await made.sync_data();
}

task<> be_interrupted(alone& here) {
    here.behave([](sim::disk_plan& options) { options.interrupt_rate = 500'000; });
    for (int round = 0; round < 20; ++round) {
        file made = co_await file::open("/a", writable());
        co_await put(made, 0, "text");
        co_await made.preallocate(0, 100);
        co_await made.resize(4);
        co_await made.sync_data();
        const std::string found = co_await content_of(made);
        BOOST_TEST(found == "text");
        co_await create_directory("/" + std::to_string(round));
        co_await rename_file("/a", "/b");
        co_await sync_directory("/");
        co_await remove_file("/b");
        const std::vector<std::string> names = co_await list_directory("/");
        BOOST_TEST(names.size() == static_cast<std::size_t>(round + 1));
    }
}

/// Writes a file without synchronizing it. After a restart, records whether the data still exists.
task<> write_unsynced(sim::node& self, bool& is_left) {
    if (self.starts() == 1) {
        file made = co_await file::open("/a", writable());
        co_await put(made, 0, "written");
        co_await sleep_for(24h);
    }
    const file left = co_await file::open("/a");
    std::string text(7, '?');
    const std::size_t taken = co_await left.read_at(0, std::as_writable_bytes(std::span(text)));
    is_left = taken == 7 && text == "written";
}

struct promises {
    std::uint64_t durable = 0;
    std::uint64_t broken = 0;
    std::uint64_t starts = 0;
};

constexpr std::size_t record_bytes = 700;

std::string record(std::uint64_t number) {
    std::string text = std::to_string(number) + " ";
    while (text.size() < record_bytes) {
        text += text;
    }
    text.resize(record_bytes);
    return text;
}

task<> append(sim::node&, promises& told) {
    ++told.starts;
    file log = co_await file::open("/log", writable());
    co_await sync_directory("/");
    const std::string found = co_await content_of(log);
    for (std::uint64_t number = 0; number < told.durable; ++number) {
        if (found.size() < (number + 1) * record_bytes ||
            found.compare(number * record_bytes, record_bytes, record(number)) != 0) {
            ++told.broken;
        }
    }
    for (std::uint64_t number = told.durable;; ++number) {
        co_await put(log, number * record_bytes, record(number));
        co_await log.sync_data();
        told.durable = number + 1;
    }
}

task<> work_on_files(sim::node& self, std::uint64_t& done) {
    for (;; ++done) {
        const std::string path = "/" + std::to_string(self.here().random() % 4);
        try {
            file one = co_await file::open(path, writable());
            const std::uint64_t size = co_await one.size();
            co_await put(one, size % 20'000, std::string(self.here().random() % 3'000, 'x'));
            co_await one.sync_data();
            co_await read_and_drop(one);
            co_await sync_directory("/");
            if (self.here().random() % 16 == 0) {
                co_await rename_file(path, "/4");
            }
        } catch (const std::system_error& e) {
            if (is_canceled(e.code())) {
                throw;
            }
        }
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(file_operations_take_the_time_that_the_disk_plan_sets) {
    alone here;
    BOOST_TEST(here.run(measure_time(here.all)) == "");
}

BOOST_AUTO_TEST_CASE(a_stalled_disk_delays_writes) {
    alone here;
    BOOST_TEST(here.run(stand_still(here)) == "");
    BOOST_TEST(here.all.counted_on_disks().stalls >= 2U);
}

BOOST_AUTO_TEST_CASE(short_reads_and_writes_are_continued) {
    sim::plan options = with([](sim::disk_plan&) {});
    options.short_rate = always;
    alone here(options);
    BOOST_TEST(here.run(write_in_parts()) == "");
    BOOST_TEST(here.all.counted_on_disks().writes > 3U);
    BOOST_TEST(here.all.counted_on_disks().reads > 3U);
}

BOOST_AUTO_TEST_CASE(a_write_that_fails_partway_does_not_make_later_writes_fail) {
    alone here;
    BOOST_TEST(here.run(fail_to_write(here)) == "");
}

BOOST_AUTO_TEST_CASE(changing_a_buffer_during_a_write_may_change_the_written_data) {
    std::set<std::string> written;
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
        sim::world all(seed, with([](sim::disk_plan&) {}));
        all.add_node().here().spawn(change_while_it_is_written(written));
        all.run_for(1s);
    }
    BOOST_TEST((written == std::set<std::string>{"new", "old"}));
}

BOOST_AUTO_TEST_CASE(a_full_disk_is_reported) {
    alone here(with([](sim::disk_plan& options) { options.capacity_bytes = 1024; }));
    BOOST_TEST(here.run(fill(here)) == "");
}

BOOST_AUTO_TEST_CASE(trap_fsync_failure_of_a_file) {
    alone here;
    BOOST_TEST(here.run(fail_to_sync(here)) == "");
    BOOST_TEST(here.all.counted_on_disks().sync_errors == 2U);
}

BOOST_AUTO_TEST_CASE(cancelling_a_synchronization_does_not_make_later_ones_fail) {
    alone here;
    BOOST_TEST(here.run(stop_syncs(here)) == "");
}

BOOST_AUTO_TEST_CASE(waiting_synchronizations_of_a_file_are_combined_into_one) {
    alone here;
    BOOST_TEST(here.run(sync_at_once(here)) == "");
}

BOOST_AUTO_TEST_CASE(interrupted_operations_are_retried) {
    alone here;
    BOOST_TEST(here.run(be_interrupted(here)) == "");
    BOOST_TEST(here.all.counted_on_disks().interruptions > 50U);
}

BOOST_AUTO_TEST_CASE(unsynchronized_data_survives_a_kill_but_not_always_a_loss_of_power) {
    using ending = void (sim::world::*)(sim::node&);
    const auto found_after = [](std::uint64_t seed, std::initializer_list<ending> endings) {
        bool is_left = false;
        sim::world all(seed);
        sim::node& node = all.add_node([&is_left](sim::node& self) { return write_unsynced(self, is_left); });
        all.run_for(100ms);
        for (const ending end : endings) {
            (all.*end)(node);
        }
        BOOST_TEST(all.counted().power_losses <= 1U);
        all.start(node);
        all.run_for(100ms);
        return is_left;
    };
    int left = 0;
    int left_after_both = 0;
    for (std::uint64_t seed = 1; seed <= 50; ++seed) {
        BOOST_TEST(found_after(seed, {&sim::world::kill}));
        BOOST_TEST(found_after(seed, {&sim::world::stop}));
        left += found_after(seed, {&sim::world::lose_power}) ? 1 : 0;
        // A machine can also lose power after its process was killed. A second loss of power has no effect.
        const ending off = &sim::world::lose_power;
        left_after_both += found_after(seed, {&sim::world::kill, off, off}) ? 1 : 0;
    }
    BOOST_TEST(left > 0);
    BOOST_TEST(left < 40);
    BOOST_TEST(left_after_both < 50);
}

BOOST_AUTO_TEST_CASE(synchronized_records_survive_losses_of_power_and_kills) {
    sim::disk_statistics counted;
    std::uint64_t durable = 0;
    for (std::uint64_t seed = 1; seed <= 30; ++seed) {
        promises told;
        sim::plan options;
        options.faults.kills = {.every = 40ms, .shortest = 1ms, .longest = 5ms};
        options.faults.power_losses = {.every = 20ms, .shortest = 1ms, .longest = 5ms};
        sim::world all(seed, options);
        all.add_node([&told](sim::node& self) { return append(self, told); });
        all.run_for(200ms);
        all.calm();
        all.run_for(20ms);
        BOOST_TEST(told.broken == 0U, "seed " << seed);
        BOOST_TEST(told.starts > 1U, "seed " << seed);
        BOOST_TEST(told.durable > 50U, "seed " << seed);
        durable += told.durable;
        counted += all.counted_on_disks();
    }
    BOOST_TEST(durable > 3'000U);
    BOOST_TEST(counted.lost_sectors > 20U);
    BOOST_TEST(counted.kept_sectors > 20U);
    BOOST_TEST(counted.torn_writes > 5U);
}

BOOST_AUTO_TEST_CASE(a_task_that_waits_for_a_cancelled_operation_ends_if_its_process_dies) {
    for (const auto end : {&sim::world::kill, &sim::world::lose_power}) {
        alone here;
        std::optional<std::string> ended;
        here.node.here().spawn(keep_failure(stand_still(here), ended));
        // The task is stopped during a disk operation, so the task cannot end until that operation completes.
        here.behave([](sim::disk_plan& options) { options.stall_rate = always; });
        here.all.run_for(30us);
        here.node.here().stop();
        here.all.run_for(1us);
        BOOST_TEST(!ended.has_value());
        (here.all.*end)(here.node);
        BOOST_TEST(ended.has_value());
    }
}

BOOST_AUTO_TEST_CASE(the_same_seed_gives_the_same_disk_faults) {
    const auto run = [](std::uint64_t seed, sim::disk_statistics& counted) {
        std::uint64_t done = 0;
        sim::plan options;
        options.disk.stall_rate = 2'000;
        options.disk.stall = 5ms;
        options.disk.capacity_bytes = 60'000;
        options.disk.interrupt_rate = 20'000;
        options.disk.read_error_rate = 20'000;
        options.disk.write_error_rate = 20'000;
        options.disk.sync_error_rate = 20'000;
        options.disk.corrupt_rate = 20'000;
        options.disk.misdirect_rate = 20'000;
        options.faults.kills = {.every = 50ms, .shortest = 1ms, .longest = 5ms};
        options.faults.power_losses = {.every = 50ms, .shortest = 1ms, .longest = 5ms};
        sim::world all(seed, options);
        for (int i = 0; i < 2; ++i) {
            all.add_node([&done](sim::node& self) { return work_on_files(self, done); });
        }
        all.run_for(200ms);
        all.calm();
        counted += all.counted_on_disks();
        const std::uint64_t before = all.counted_on_disks().faults() - all.counted_on_disks().full;
        const std::uint64_t done_before = done;
        all.run_for(100ms);
        BOOST_TEST(all.counted_on_disks().faults() - all.counted_on_disks().full == before);
        BOOST_TEST(done > done_before);
        return all.trace_hash();
    };
    std::set<std::uint64_t> different;
    sim::disk_statistics counted;
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
        const std::uint64_t first = run(seed, counted);
        if (seed <= 5) {
            BOOST_TEST(run(seed, counted) == first, "seed " << seed);
        }
        different.insert(first);
    }
    BOOST_TEST(different.size() == 20U);
    for (const auto count : {&sim::disk_statistics::stalls, &sim::disk_statistics::interruptions,
                             &sim::disk_statistics::read_errors, &sim::disk_statistics::write_errors,
                             &sim::disk_statistics::sync_errors, &sim::disk_statistics::corruptions,
                             &sim::disk_statistics::misdirections, &sim::disk_statistics::full,
                             &sim::disk_statistics::dropped_sectors, &sim::disk_statistics::kept_sectors,
                             &sim::disk_statistics::lost_sectors, &sim::disk_statistics::torn_writes,
                             &sim::disk_statistics::lost_sizes, &sim::disk_statistics::kept_names,
                             &sim::disk_statistics::lost_names}) {
        BOOST_TEST((counted.*count > 0U));
    }
}

BOOST_AUTO_TEST_CASE(the_trace_of_file_operations_does_not_depend_on_the_compiler) {
    // Update the expected hash after a change to phoenix::net or to the way simulated disks use random numbers.
    std::uint64_t done = 0;
    sim::plan options;
    options.disk.sync_error_rate = 20'000;
    options.faults.power_losses = {.every = 50ms, .shortest = 1ms, .longest = 5ms};
    sim::world all(7, options);
    for (int i = 0; i < 2; ++i) {
        all.add_node([&done](sim::node& self) { return work_on_files(self, done); });
    }
    all.run_for(200ms);
    BOOST_TEST(all.trace_hash() == 2'062'879'362'051'683'897U);
}

BOOST_AUTO_TEST_SUITE_END()
