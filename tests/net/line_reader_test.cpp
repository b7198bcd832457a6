#include <phoenix/net/connect.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/line_reader.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/stream.hpp>

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <system_error>
#include <vector>

BOOST_AUTO_TEST_SUITE(line_reader_test)

namespace {

using namespace phoenix::net;
using namespace std::chrono_literals;

constexpr std::uint16_t port = 7000;

struct reading {
    std::vector<std::string> lines;
    /// Empty if the stream ended normally.
    std::error_code failure;
    std::string words;
    int deadlines = 0;
    bool has_ended = false;
};

struct reader_options {
    std::size_t bytes_max = 100;
    /// The timeout of each wait for a line. The reader retries after a timeout.
    nanoseconds patience = 1h;
};

task<> read_lines(sim::node& self, reader_options options, reading& got) {
    listener door(self.here(), endpoint::any_v4(port));
    stream peer = co_await door.accept();
    line_reader lines(peer, options.bytes_max);
    while (!got.has_ended) {
        try {
            const auto line = co_await with_deadline(lines.next(), options.patience);
            got.has_ended = !line;
            if (line) {
                got.lines.emplace_back(*line);
            }
        } catch (const std::system_error& e) {
            if (e.code() == errc::timed_out) {
                ++got.deadlines;
            } else {
                got.failure = e.code();
                got.words = e.what();
                got.has_ended = true;
            }
        }
    }
}

/// Sends the parts with pauses, so that each one arrives separately.
task<> send_parts(endpoint to, std::vector<std::string> parts) {
    stream peer = co_await connect(to);
    for (const std::string& each : parts) {
        co_await peer.write(each);
        co_await sleep_for(1s);
    }
}

reading read_parts(std::vector<std::string> parts, const reader_options& options = {}) {
    reading got;
    sim::plan plan;
    plan.short_rate = 0;
    sim::world all(1, plan);
    sim::node& reader = all.add_node([&](sim::node& self) { return read_lines(self, options, got); });
    all.add_node().here().spawn(send_parts(reader.address().with_port(port), std::move(parts)));
    BOOST_TEST_REQUIRE(all.run_until([&] { return got.has_ended; }, 10min));
    return got;
}

} // namespace

BOOST_AUTO_TEST_CASE(lines_do_not_depend_on_where_the_input_is_split) {
    const std::string text = "a\n\nbcd\r\nthe last\n";
    const std::vector<std::string> expected{"a", "", "bcd\r", "the last"};
    for (std::size_t first = 0; first <= text.size(); ++first) {
        for (std::size_t second = first; second <= text.size(); ++second) {
            const reading got =
                read_parts({text.substr(0, first), text.substr(first, second - first), text.substr(second)});
            BOOST_TEST((got.lines == expected && !got.failure), "split at " << first << " and " << second);
        }
    }
}

BOOST_AUTO_TEST_CASE(the_length_of_a_line_is_limited) {
    const reader_options five{.bytes_max = 5};
    for (const std::vector<std::string>& parts : {std::vector<std::string>{"12345\n123456\n"},
                                                  {"123", "45", "\n123", "456", "\n"},
                                                  {"12345\n123456"}}) {
        const reading got = read_parts(parts, five);
        BOOST_TEST((got.lines == std::vector<std::string>{"12345"}));
        BOOST_TEST((got.failure == std::errc::message_size), got.failure.message());
        BOOST_TEST(got.words.contains("at most 5 bytes"), got.words);
    }
}

BOOST_AUTO_TEST_CASE(a_last_line_without_a_newline_is_an_error) {
    const reading got = read_parts({"whole\n", "ha", "lf"});
    BOOST_TEST((got.lines == std::vector<std::string>{"whole"}));
    BOOST_TEST((got.failure == errc::end_of_stream), got.failure.message());
}

BOOST_AUTO_TEST_CASE(data_is_not_lost_when_a_deadline_expires) {
    const reading got = read_parts({"a", "b", "c\nd", "e\n"}, {.patience = 300ms});
    BOOST_TEST((got.lines == std::vector<std::string>{"abc", "de"}));
    BOOST_TEST(got.deadlines > 3);
}

BOOST_AUTO_TEST_SUITE_END()
