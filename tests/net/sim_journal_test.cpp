#include <phoenix/net/file.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sim/journal.hpp>
#include <phoenix/net/sim/world.hpp>

#include "sim/disk.hpp"
#include "sim_talkers.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <span>
#include <sstream>
#include <stdexcept>
#include <string>
#include <system_error>
#include <vector>

BOOST_AUTO_TEST_SUITE(sim_journal_test)

namespace {

using namespace phoenix::net;
using namespace sim_talkers;
using namespace std::chrono_literals;
using sim::happening;
using sim::journal_entry;

class notebook {
public:
    [[nodiscard]] sim::journal_sink sink() {
        return [this](const journal_entry& told) {
            journal_entry& kept = entries_.emplace_back(told);
            kept.text = {};
            texts_.emplace_back(told.text);
        };
    }

    [[nodiscard]] const std::vector<journal_entry>& entries() const noexcept { return entries_; }

    [[nodiscard]] std::vector<journal_entry> all(happening what) const {
        std::vector<journal_entry> found;
        std::ranges::copy_if(entries_, std::back_inserter(found),
                             [what](const journal_entry& each) { return each.what == what; });
        return found;
    }

    [[nodiscard]] bool says(happening what, const std::string& text) const {
        for (std::size_t at = 0; at < entries_.size(); ++at) {
            if (entries_[at].what == what && texts_[at] == text) {
                return true;
            }
        }
        return false;
    }

private:
    std::vector<journal_entry> entries_;
    std::vector<std::string> texts_;
};

/// Runs two clients and a server with many random faults. Returns the hash of all events.
std::uint64_t trace_of(std::uint64_t seed, const sim::journal_sink& journal) {
    const sim::plan options = sim::plan::drawn_from(seed, 5s);
    progress told;
    sim::world all(seed, options, journal);
    const endpoint to = all.add_node(&serve_echo).address().with_port(port);
    for (int i = 0; i < 2; ++i) {
        all.add_node([&told, to](sim::node&) { return talk(to, told); });
    }
    all.run_for(5s);
    all.calm();
    all.run_for(1s);
    return all.trace_hash();
}

task<> log_and_fail(sim::node& self) {
    self.here().log(log_level::warning, "test", "key", "it is late");
    co_await sleep_for(1ms);
    throw std::runtime_error("no tea");
}

task<> look_up_in_vain() {
    try {
        const std::vector<endpoint> found = co_await resolve("db.internal", port);
    } catch (const std::system_error&) {
        // The plan makes all lookups fail.
    }
}

task<> write_in_vain(bool& failed) {
    file_options options;
    options.access = file_access::read_write;
    options.creation = file_creation::if_missing;
    file log = co_await file::open("/log", options);
    try {
        co_await log.write_at(0, std::as_bytes(std::span("text")));
    } catch (const std::system_error&) {
        failed = true;
    }
}

task<> fill_and_sync() {
    file_options options;
    options.access = file_access::read_write;
    options.creation = file_creation::if_missing;
    file log = co_await file::open("/log", options);
    const std::string text(2'000, 'x');
    try {
        co_await log.write_at(0, std::as_bytes(std::span(text)));
    } catch (const std::system_error&) {
        // The disk has room for only a part of the data.
    }
    co_await log.sync_data();
}

} // namespace

BOOST_AUTO_TEST_CASE(recording_a_journal_does_not_change_the_simulation) {
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
        notebook notes;
        BOOST_TEST(trace_of(seed, notes.sink()) == trace_of(seed, {}), "seed " << seed);
        BOOST_TEST(notes.entries().size() > 100U);
        BOOST_TEST(std::ranges::is_sorted(notes.entries(), {}, &journal_entry::at));
    }
}

BOOST_AUTO_TEST_CASE(all_kinds_of_events_are_recorded) {
    notebook notes;
    sim::plan options;
    options.faults.buggify_sites = 1'000'000;
    options.faults.buggify_rate = 1'000'000;
    options.faults.resolve_error_rate = 1'000'000;
    options.retransmit_timeout = 10s;
    two here(options, notes.sink());
    sim::world& all = here.all;
    BOOST_TEST(here.client.here().buggify("a site"));
    here.client.here().spawn(look_up_in_vain());
    all.cut_one_way(here.client, here.server);
    all.heal_one_way(here.client, here.server);
    all.clog(here.client, here.server);
    all.unclog(here.client, here.server);
    all.pause(here.server, 10ms);
    all.slow_reader(here.server, 10ms);
    all.jump_clock(here.server, -1s);
    all.run_for(1s);
    BOOST_TEST(all.silence_connection(here.client, here.server));
    all.run_for(11s);
    here.client.here().spawn(talk(here.server.address().with_port(port), here.told));
    all.run_for(100ms);
    BOOST_TEST(all.reset_connection(here.client, here.server));
    here.client.here().spawn(talk(here.server.address().with_port(port), here.told));
    all.run_for(100ms);
    all.kill(here.server);
    all.start(here.server);
    all.lose_power(here.server);
    all.start(here.server);
    all.stop(here.server);
    all.add_node(&log_and_fail);
    sim::disk_plan bad;
    bad.write_error_rate = 1'000'000;
    all.change_disk(here.client, bad);
    bool failed = false;
    here.client.here().spawn(write_in_vain(failed));
    all.run_for(100ms);
    BOOST_TEST(failed);
    here.client.note("a note");
    all.calm();

    for (auto what = happening::started; what <= happening::note;
         what = static_cast<happening>(static_cast<int>(what) + 1)) {
        BOOST_TEST(!notes.all(what).empty(), sim::to_string(what));
    }
    BOOST_TEST(notes.says(happening::buggified, "a site"));
    BOOST_TEST(notes.says(happening::unresolved, "db.internal"));
    BOOST_TEST(notes.says(happening::failed, "no tea"));
    BOOST_TEST(notes.says(happening::logged, "warning test: it is late"));
    BOOST_TEST(notes.says(happening::disk, "write errors: 1 (write 5 bytes at 0 of /log)"));
    BOOST_TEST(notes.says(happening::file, "write 5 bytes at 0 of /log: Input/output error"));
    BOOST_TEST(notes.says(happening::note, "a note"));
    BOOST_TEST((notes.all(happening::clock_jumped).front().duration == -1s));
    BOOST_TEST((notes.all(happening::disk).back().duration == 0s));
    BOOST_TEST(notes.all(happening::cut).front().node == here.client.number());
    BOOST_TEST(notes.all(happening::cut).front().peer == here.server.number());
}

BOOST_AUTO_TEST_CASE(partial_and_interrupted_file_operations_are_recorded) {
    notebook notes;
    sim::plan options;
    options.short_rate = 0;
    options.disk.capacity_bytes = 512;
    options.disk.sync = 1s;
    sim::world all(1, options, notes.sink());
    sim::node& node = all.add_node([](sim::node&) { return fill_and_sync(); });
    all.run_for(500ms);
    all.kill(node);
    BOOST_TEST(notes.says(happening::file, "write 2000 bytes at 0 of /log: only 512 bytes"));
    BOOST_TEST(notes.says(happening::file, "synchronize /log: the process ended meanwhile"));
}

BOOST_AUTO_TEST_CASE(each_sent_message_is_later_recorded_as_arrived_or_lost) {
    notebook notes;
    sim::plan options;
    options.latency = 2ms;
    options.jitter = 0ns;
    options.tail_rate = 0;
    two here(options, notes.sink());
    here.all.kill(here.server);
    here.all.run_for(1s);

    std::map<std::uint64_t, journal_entry> under_way;
    for (const journal_entry& each : notes.entries()) {
        if (each.what == happening::sent) {
            BOOST_TEST(under_way.emplace(each.number, each).second);
        } else if (each.is_message()) {
            const auto sent = under_way.extract(each.number);
            BOOST_TEST_REQUIRE(!sent.empty());
            BOOST_TEST((each.at - sent.mapped().at == each.duration));
            BOOST_TEST((each.duration >= 2ms));
            BOOST_TEST(each.bytes == sent.mapped().bytes);
        }
    }
    BOOST_TEST(under_way.empty());
    BOOST_TEST(notes.all(happening::arrived).size() > 20U);
}

BOOST_AUTO_TEST_CASE(messages_in_flight_are_lost_with_their_connection) {
    notebook notes;
    two here({}, notes.sink());
    here.all.cut(here.client, here.server);
    here.all.run_for(100ms);
    BOOST_TEST(notes.all(happening::lost).empty());
    BOOST_TEST(here.all.reset_connection(here.client, here.server));
    const std::vector<journal_entry> lost = notes.all(happening::lost);
    BOOST_TEST_REQUIRE(lost.size() == 1U);
    BOOST_TEST(lost.front().number == notes.all(happening::sent).back().number);
}

BOOST_AUTO_TEST_CASE(lines_are_formatted_in_columns) {
    BOOST_TEST(sim::to_line({.what = happening::arrived,
                             .node = 2,
                             .peer = 1,
                             .number = 7,
                             .bytes = 120,
                             .connection = 3,
                             .duration = 1667us,
                             .at = 2871us}) ==
               "    0.002871  2 > 1   arrived       message 7, 120 bytes, connection 3, after 1.667 ms\n");
    BOOST_TEST(sim::to_line({.what = happening::cut, .node = 1, .peer = 3, .number = 1, .at = 90min}) ==
               " 5400.000000  1 > 3   cut\n");
    BOOST_TEST(
        sim::to_line({.what = happening::broken, .node = 1, .peer = 3, .text = "connection refused"}) ==
        "    0.000000  1 > 3   broken        connection refused\n");
    BOOST_TEST(sim::to_line({.node = 4, .text = "one\ntwo\x1b[2J\n"}) ==
               "    0.000000  4       note          one\n"
               "                                    two?[2J\n");
}

BOOST_AUTO_TEST_CASE(a_page_escapes_hostile_text) {
    const std::string hostile = "</script><script>alert(1)</script><!--\"\\\n\x01";
    std::ostringstream plain;
    sim::diagram(plain, {}).add({.text = "a"});
    std::ostringstream page;
    sim::diagram(page, {.title = hostile, .verdict = hostile, .about = hostile, .replay = hostile})
        .add({.text = hostile});
    const std::string escaped =
        R"(\u003c/script>\u003cscript>alert(1)\u003c/script>\u003c!--\"\\\u000a\u0001)";
    BOOST_TEST(page.str().contains("\"title\":\"" + escaped + "\",\"verdict\":\"" + escaped + "\""));
    BOOST_TEST(page.str().ends_with("[0,\"note\",0,0,0,0,\"" + escaped + "\"]\n"));
    // If the journal's text were not escaped, `page` would have more HTML tags than `plain`.
    BOOST_TEST(std::ranges::count(page.str(), '<') == std::ranges::count(plain.str(), '<'));
}

BOOST_AUTO_TEST_SUITE_END()
