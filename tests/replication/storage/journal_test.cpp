// A journal keeps its records through crashes, power failures, full disks and damaged files.
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/sim/plan.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/error.hpp>

#include "../../net/temporary_folder.hpp"
#include "storage/journal.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(journal_test)

namespace {

using namespace std::chrono_literals;

constexpr auto text_record = record_kind{1};

std::string text_of(const record& each) {
    return {reinterpret_cast<const char*>(each.payload.data()), each.payload.size()};
}

std::uint64_t append(journal& to, std::string_view text) {
    const std::array pieces{std::as_bytes(std::span(text))};
    return to.append(text_record, pieces);
}

/// A machine with a journal. Each process reads the journal, and then runs the test's program with it.
class journal_lab {
public:
    using program = std::function<net::task<>(journal& log)>;

    explicit journal_lab(std::uint64_t seed = 1) : all(seed) {
        options.segment_bytes = 4096;
        machine_ = &all.add_node([this](net::sim::node& self) { return run(self, *this); });
        all.run_for(1s);
    }

    /// Starts a process with this program, and runs it for a second.
    void start(program next) {
        next_ = std::move(next);
        all.start(*machine_);
        all.run_for(1s);
    }

    /// Starts a process that appends the texts, and waits until they are durable.
    void append_durably(std::vector<std::string> texts) {
        start([texts](journal& log) { return commit(log, texts); });
    }

    void lose_power() {
        all.lose_power(*machine_);
        all.run_for(100ms);
    }

    /// Reads the journal in a new process.
    const std::vector<std::string>& read(std::uint64_t first = 1) {
        from = first;
        start({});
        lose_power();
        return found;
    }

    [[nodiscard]] net::sim::node& machine() noexcept { return *machine_; }

    journal_options options;
    journal_series series = journal_series::first;
    /// The next process awaits this before it reads the journal.
    std::function<net::task<>()> before_reading;
    std::uint64_t from = 1;
    std::vector<std::string> found;
    journal_content content;
    std::string failure;
    net::sim::world all;

private:
    static net::task<> commit(journal& log, std::vector<std::string> texts) {
        for (const std::string& each : texts) {
            append(log, each);
        }
        co_await log.until_durable(log.last());
        co_await net::sleep_for(100ms);
    }

    static net::task<> run_both(net::scope& children, journal* log, const program* what) {
        children.spawn(log->run());
        co_await (*what)(*log);
    }

    static net::task<> run(net::sim::node& self, journal_lab& lab) {
        if (const auto prepare = std::exchange(lab.before_reading, nullptr)) {
            co_await prepare();
        }
        lab.found.clear();
        const auto visit = [&lab](const record& each) {
            if (each.kind == text_record) {
                lab.found.push_back(text_of(each));
            }
        };
        lab.content = co_await read_journal("/", lab.from, visit, lab.series);
        if (!lab.next_) {
            co_return;
        }
        journal log(self.here(), "/", lab.options, {9, 1, 7}, lab.content, {});
        try {
            co_await net::with_scope(&journal_lab::run_both, &log, &lab.next_);
        } catch (const std::system_error& e) {
            lab.failure = e.what();
        }
    }

    program next_;
    net::sim::node* machine_;
};

using texts = std::vector<std::string>;

/// A text in pieces of 100,000 bytes. Records the largest number of bytes that were read in one turn of the loop.
class text_payload final : public large_payload {
public:
    text_payload(std::string_view text, const net::loop& here, std::size_t& most)
        : text_(text), loop_(here), most_(most) {}

    [[nodiscard]] std::size_t size() const noexcept override { return text_.size(); }

    [[nodiscard]] std::span<const std::byte> next() override {
        const std::uint64_t turn = loop_.statistics().turns;
        const std::string_view piece = text_.substr(read_, 100'000);
        in_turn_ = (std::exchange(turn_, turn) == turn ? in_turn_ : 0) + piece.size();
        most_ = std::max(most_, in_turn_);
        read_ += piece.size();
        return std::as_bytes(std::span(piece));
    }

    void rewind() override { read_ = 0; }

private:
    std::string_view text_;
    const net::loop& loop_;
    std::size_t& most_;
    std::size_t read_ = 0;
    std::uint64_t turn_ = 0;
    std::size_t in_turn_ = 0;
};

net::task<> append_large_between_small(journal& log, const std::string* text, std::size_t* most) {
    const net::loop& here = co_await net::this_loop();
    append(log, "before");
    log.append(text_record, std::make_unique<text_payload>(*text, here, *most));
    append(log, "after");
    co_await log.until_durable(log.last());
    BOOST_TEST(log.backlog_bytes() == 0U);
}

net::task<> append_after_restart(journal& log, std::uint64_t* interruptions) {
    co_await log.until_durable(log.last());
    append(log, "last");
    co_await log.until_durable(log.last());
    *interruptions = log.interruptions();
}

net::task<> append_slowly(journal& log, int count) {
    for (int index = 0; index < count; ++index) {
        append(log, std::string(1000, 'x'));
        co_await log.until_durable(log.last());
        co_await net::sleep_for(5ms);
    }
}

net::task<> append_slowly_and_rest(journal& log) {
    co_await append_slowly(log, 2);
    co_await net::sleep_for(1min);
}

net::task<> append_without_sync(journal& log, std::size_t bytes) {
    append(log, std::string(bytes, 'x'));
    co_await net::sleep_for(10ms);
}

net::task<> drop_large_record_on_full_disk(journal& log, journal_lab* here) {
    net::sim::disk_plan full;
    full.capacity_bytes = 1;
    here->all.change_disk(here->machine(), full);
    append(log, std::string(20'000, 'x'));
    co_await net::sleep_for(100ms);
    BOOST_TEST(log.is_full());
    log.use_reserve(true);
    log.interrupt("a test");
    append(log, "two");
    // The new record fits into a segment that is allocated already.
    co_await log.until_durable(log.last());
    here->found = {"durable"};
}

net::task<> interrupt_on_full_disk(journal& log, journal_lab* here) {
    net::sim::disk_plan full;
    full.capacity_bytes = 1;
    here->all.change_disk(here->machine(), full);
    for (int index = 0; index < 10; ++index) {
        append(log, std::string(3000, 'x')); // each needs a segment of its own
    }
    co_await net::sleep_for(100ms);
    BOOST_TEST(log.is_full());
    log.interrupt("a test");
    append(log, "two");
    here->all.change_disk(here->machine(), {});
    co_await log.until_durable(log.last());
}

/// Leaves two records that were not synced, a gap, and a durable record.
net::task<> commit_around_gap(journal& log) {
    append(log, "old");
    append(log, std::string(2000, 'x'));
    co_await net::sleep_for(10ms);
    append(log, "dropped");
    log.interrupt("a test");
    co_await log.until_durable(append(log, "new"));
}

/// Appends one record for each element of `most`. The element receives the most bytes read from its record in one turn.
net::task<> append_backlog(journal& log, const std::string* text, std::vector<std::size_t>* most) {
    const net::loop& here = co_await net::this_loop();
    for (std::size_t& each : *most) {
        log.append(text_record, std::make_unique<text_payload>(*text, here, each));
    }
    co_await log.until_durable(log.last());
}

net::task<> commit_one_by_one(journal& log, texts all) {
    for (const std::string& each : all) {
        co_await log.until_durable(append(log, each));
    }
}

net::task<> commit_and_finish(journal& log, texts all) {
    co_await commit_one_by_one(log, std::move(all));
    co_await log.finish();
}

net::task<> run_and_tell(journal* log, net::event* has_ended) {
    co_await log->run();
    has_ended->set();
}

/// Replaces the folder of a journal by a copy, and waits until the journal has noticed that.
net::task<> replace_by_copy(net::scope& children, journal* log, std::string folder) {
    net::event has_ended;
    children.spawn(run_and_tell(log, &has_ended));
    append(*log, "one");
    co_await log->finish();
    std::filesystem::rename(folder, folder + ".old");
    std::filesystem::copy(folder + ".old", folder);
    co_await net::with_deadline(has_ended.wait(), 1min);
}

net::task<> read_first_segment(std::vector<std::byte>* content) {
    const net::file from = co_await net::file::open("/segment-1");
    const std::size_t bytes = co_await from.read_at(0, *content);
    content->resize(bytes);
}

net::task<> write_first_segment(std::uint64_t at, std::span<const std::byte> data) {
    net::file_options options;
    options.access = net::file_access::read_write;
    net::file to = co_await net::file::open("/segment-1", options);
    co_await to.write_at(at, data);
}

/// Fills a journal of each series, and copies a range of the other journal's segment to the position `at` in this one.
void misdirect(journal_lab& here, journal_series series, std::size_t from, std::size_t bytes,
               std::uint64_t at) {
    journal_lab other;
    here.series = series;
    other.series = series == journal_series::first ? journal_series::second : journal_series::first;
    here.start([](journal& log) { return commit_one_by_one(log, {"one", "two", "three"}); });
    here.lose_power();
    other.start([](journal& log) { return commit_one_by_one(log, {"a", "b", "c", "d", "e"}); });
    other.lose_power();
    std::vector<std::byte> content(1024);
    other.before_reading = [&] {
        return read_first_segment(&content);
    };
    other.read();
    here.before_reading = [&] {
        return write_first_segment(at, std::span(content).subspan(from, bytes));
    };
    here.read();
}

} // namespace

BOOST_AUTO_TEST_CASE(records_that_the_disk_has_misdirected_from_another_journal_are_ignored) {
    for (const journal_series series : {journal_series::first, journal_series::second}) {
        journal_lab here;
        misdirect(here, series, segment_begin_bytes, 512, 2048);
        BOOST_TEST(here.found == (texts{"one", "two", "three"}), boost::test_tools::per_element());
        BOOST_TEST(here.content.damaged.empty());
    }
}

BOOST_AUTO_TEST_CASE(the_beginning_of_a_segment_of_another_journal_counts_as_damage) {
    for (const journal_series series : {journal_series::first, journal_series::second}) {
        journal_lab here;
        misdirect(here, series, 0, segment_begin_bytes + record_bytes(1), 0);
        BOOST_TEST(std::ranges::count(here.found, "a") == 0);
        BOOST_TEST(std::ranges::count(here.found, "three") == 1);
        BOOST_TEST((!here.content.damaged.empty() && here.content.damaged.front().first == 1));
    }
}

BOOST_AUTO_TEST_CASE(durable_records_survive_a_loss_of_power) {
    journal_lab here;
    here.append_durably({"one", "two"});
    here.lose_power();
    BOOST_TEST(here.read() == (texts{"one", "two"}), boost::test_tools::per_element());
    here.append_durably({"three"});
    here.lose_power();
    BOOST_TEST(here.read() == (texts{"one", "two", "three"}), boost::test_tools::per_element());
    BOOST_TEST(here.read(3) == texts{"three"}, boost::test_tools::per_element());
    BOOST_TEST(here.content.next == 4U);
    BOOST_TEST(here.content.damaged.empty());
    BOOST_TEST(here.content.owner.incarnation == 7U);
}

BOOST_AUTO_TEST_CASE(a_cut_tail_is_damage_after_a_stop_even_if_one_copy_of_the_length_is_lost) {
    using kind = net::sim::file_damage::kind;
    for (const std::uint64_t lost_copy : {0, 4096}) {
        journal_lab here;
        here.start([](journal& log) { return commit_and_finish(log, {"one", "two", "three"}); });
        here.all.damage_file(here.machine(), {"/length", kind::zeroed, lost_copy});
        BOOST_TEST(here.read().size() == 3U);
        BOOST_TEST(here.content.damaged.empty());
        here.all.damage_file(here.machine(),
                             {"/segment-1", kind::cut, segment_begin_bytes + 2 * record_bytes(3)});
        BOOST_TEST(here.read().size() == 2U);
        BOOST_TEST((here.content.damaged == std::vector<record_range>{{3, 3}}));
        BOOST_TEST(here.content.damaged_files == "//segment-1");
        BOOST_TEST(here.content.next == 4U);
    }
}

BOOST_AUTO_TEST_CASE(the_loss_of_the_newest_segment_is_damage_after_a_crash) {
    journal_lab here;
    here.start([](journal& log) { return append_slowly(log, 5); });
    here.lose_power();
    here.read();
    const std::string newest = here.content.used.back().path;
    here.all.damage_file(here.machine(), {newest});
    BOOST_TEST(here.read().size() == 3U);
    BOOST_TEST(here.content.damaged_files == newest);
}

BOOST_AUTO_TEST_CASE(an_idle_journal_records_its_length_even_on_a_full_disk) {
    journal_lab here;
    here.append_durably({"one"});
    here.all.change_disk(here.machine(), {.capacity_bytes = 1});
    here.start([](journal& log) { return append_slowly_and_rest(log); });
    here.all.run_for(2s);
    here.lose_power();
    BOOST_TEST(here.read().size() == 3U);
    BOOST_TEST(here.content.length.value().durable == 3U);
}

BOOST_AUTO_TEST_CASE(the_recorded_length_does_not_vouch_for_the_unsynced_copies_of_a_restart) {
    journal_lab here;
    here.start([](journal& log) { return commit_and_finish(log, texts(3, std::string(1000, 'x'))); });
    // The new segment is too full to be repeated merely in order to save space.
    here.start([](journal& log) { return append_without_sync(log, 600); });
    BOOST_TEST(here.read().size() == 4U);
    BOOST_TEST(here.content.tail.size() == 4U);
}

BOOST_AUTO_TEST_CASE(a_journal_is_lost_if_a_copy_replaces_its_folder) {
    const net::testing::temporary_folder parent;
    const std::string folder = parent / "journal";
    std::filesystem::create_directory(folder);
    net::loop here(net::sim::node::silent());
    journal log(here, folder, {.segment_bytes = 4096}, {9, 1, 7}, {}, {});
    here.run(net::with_scope(&replace_by_copy, &log, folder));
    BOOST_TEST(log.is_lost());
    BOOST_CHECK_THROW(here.run(log.until_durable(append(log, "two"))), std::system_error);
}

BOOST_AUTO_TEST_CASE(segments_follow_each_other_and_are_reused) {
    journal_lab here;
    const auto churn = [](journal& log) -> net::task<> {
        for (int i = 1; i <= 200; ++i) {
            append(log, std::string(300, 'x') + std::to_string(i));
            co_await log.until_durable(log.last());
            if (i % 20 == 0) {
                log.forget_before(log.last() - 5);
            }
        }
    };
    here.start(churn);
    here.lose_power();
    BOOST_TEST(here.read(190).size() == 11U);
    BOOST_TEST(here.found.back().ends_with("x200"));
    BOOST_TEST(here.content.damaged.empty());
    BOOST_TEST(here.content.used.size() + here.content.free.size() <= 6U);
}

BOOST_AUTO_TEST_CASE(frequent_restarts_do_not_use_up_disk_space) {
    journal_lab here;
    texts all;
    for (int restart = 1; restart <= 30; ++restart) {
        all.push_back(std::string(100, 'x') + std::to_string(restart));
        here.append_durably({all.back()});
        if (restart % 3 == 0) {
            here.lose_power();
        } else {
            here.all.kill(here.machine());
        }
    }
    BOOST_TEST(here.read() == all, boost::test_tools::per_element());
    // 30 records of 136 bytes fill a segment of 4 KiB.
    BOOST_TEST(here.content.used.size() <= 4U);
}

BOOST_AUTO_TEST_CASE(a_loss_of_power_while_a_restart_repeats_records_loses_none) {
    // The records fill several segments, or one that is larger than those of the next process.
    for (const std::uint64_t segment_bytes : {4096, 65'536}) {
        journal_lab here;
        here.options.segment_bytes = segment_bytes;
        here.append_durably(texts(30, std::string(1000, 'x')));
        here.options.segment_bytes = 4096;
        here.start([](journal& log) { return log.until_durable(std::min(log.durable() + 8, log.last())); });
        here.lose_power();
        BOOST_TEST(here.read().size() == 30U);
    }
}

BOOST_AUTO_TEST_CASE(records_repeated_after_a_restart_may_exceed_the_backlog_limit) {
    journal_lab here;
    here.options.segment_bytes = 65'536;
    const texts all(40, std::string(1000, 'x'));
    here.append_durably(all);
    here.all.kill(here.machine());
    here.options.backlog_bytes_max = 4096;
    std::uint64_t interruptions = 1;
    here.start([&interruptions](journal& log) { return append_after_restart(log, &interruptions); });
    here.lose_power();
    BOOST_TEST(interruptions == 0U);
    BOOST_TEST(here.read().size() == all.size() + 1);
}

BOOST_AUTO_TEST_CASE(an_interruption_drops_records_that_wait_for_disk_space) {
    journal_lab here;
    here.append_durably({"one"});
    here.start([&here](journal& log) { return interrupt_on_full_disk(log, &here); });
    here.all.run_for(10s);
    here.lose_power();
    BOOST_TEST(here.read().front() == "one");
    BOOST_TEST(here.found.back() == "two");
    BOOST_TEST(here.content.has_gap);
    BOOST_TEST(here.content.damaged.empty());
}

BOOST_AUTO_TEST_CASE(a_torn_copy_of_the_records_around_a_gap_does_not_end_with_an_old_one) {
    for (std::uint64_t seed = 1; seed <= 10; ++seed) {
        BOOST_TEST_INFO_SCOPE("seed " << seed);
        journal_lab here(seed);
        here.start(commit_around_gap);
        here.all.kill(here.machine());
        net::sim::disk_plan tearing;
        tearing.write_error_rate = 1'000'000;
        here.all.change_disk(here.machine(), tearing);
        here.append_durably({});
        BOOST_TEST(!here.content.is_tail_contiguous);
        here.all.kill(here.machine());
        here.all.change_disk(here.machine(), {});
        here.append_durably({});
        BOOST_TEST(here.found.back() == "new");
        // The complete copy outlasts the originals that were not synced.
        here.lose_power();
        BOOST_TEST(std::ranges::count(here.read(), "old") > 0);
        BOOST_TEST(here.found.back() == "new");
    }
}

BOOST_AUTO_TEST_CASE(a_dropped_record_needs_no_space) {
    journal_lab here;
    here.append_durably({"one"});
    here.all.kill(here.machine());
    here.start([&here](journal& log) { return drop_large_record_on_full_disk(log, &here); });
    BOOST_TEST(here.found == texts{"durable"}, boost::test_tools::per_element());
}

BOOST_AUTO_TEST_CASE(a_record_larger_than_a_segment_gets_a_larger_segment) {
    journal_lab here;
    here.append_durably({"small", std::string(20'000, 'l'), "last"});
    here.lose_power();
    BOOST_TEST(here.read().size() == 3U);
    BOOST_TEST(here.found[1].size() == 20'000U);
}

BOOST_AUTO_TEST_CASE(a_large_payload_is_written_in_steps_and_keeps_the_order_of_records) {
    std::string text;
    while (text.size() < 1'500'000) {
        text += std::to_string(text.size()) + std::string(1000, '.');
    }
    text.resize(1'500'003);
    // The record either gets a segment of its own, or shares one.
    for (const std::uint64_t segment_bytes : {4096, 2'000'000}) {
        journal_lab here;
        here.options.segment_bytes = segment_bytes;
        std::size_t most = 0;
        here.start([&](journal& log) { return append_large_between_small(log, &text, &most); });
        here.lose_power();
        BOOST_TEST((here.read() == texts{"before", text, "after"}));
        BOOST_TEST(most < 700'000U);
    }
}

BOOST_AUTO_TEST_CASE(the_steps_for_large_payloads_grow_with_the_backlog) {
    const std::string text(1'500'000, '.');
    std::vector<std::size_t> most(12);
    journal_lab here;
    here.start([&](journal& log) { return append_backlog(log, &text, &most); });
    // A large record is written in steps of 1/16 of the bytes queued after it, but of at least 512 KiB. It ends after a
    // whole piece.
    BOOST_TEST(most.front() == 1'100'000U);
    BOOST_TEST(most.back() == 600'000U);
}

BOOST_AUTO_TEST_CASE(segments_grow_as_they_fill_but_not_with_restarts) {
    journal_lab here;
    here.options.first_segment_bytes = 4096;
    here.options.segment_bytes = 30'000;
    for (int restart = 0; restart < 8; ++restart) {
        here.append_durably({"small"});
        here.lose_power();
    }
    here.start([](journal& log) { return append_slowly(log, 100); });
    here.all.run_for(5s);
    here.lose_power();
    BOOST_TEST(here.read().size() == 108U);
    BOOST_TEST(here.content.used.front().bytes == 4096U);
    BOOST_TEST(here.content.used.back().bytes == 30'000U);
    std::uint64_t bytes = 0;
    for (const journal_file& each : here.content.used) {
        bytes += each.bytes;
    }
    // The records, the unused ends of the full segments, and the rest of the last one.
    BOOST_TEST(bytes < 105'000U + 10'000U + 30'000U);
}

BOOST_AUTO_TEST_CASE(a_growing_journal_survives_restarts_on_a_full_disk) {
    for (int count = 1; count < 40; count += 2) {
        journal_lab here;
        here.options.first_segment_bytes = 4096;
        here.options.segment_bytes = 65'536;
        here.start([count](journal& log) { return append_slowly(log, count); });
        here.all.change_disk(here.machine(), {.capacity_bytes = 1});
        for (int restart = 0; restart < 5; ++restart) {
            here.lose_power();
            here.append_durably({"small"});
        }
        here.lose_power();
        BOOST_TEST(std::ssize(here.read()) == count + 5);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
