// Log records as JSON lines. tests/tools/resp/operation.py reads such lines with an independent parser.
#include <phoenix/replication/telemetry.hpp>

#include <boost/test/unit_test.hpp>

#include <array>
#include <chrono>
#include <cstdint>
#include <limits>
#include <string>
#include <vector>

#include <fcntl.h>
#include <unistd.h>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(json_log_test)

namespace {

const std::string head = R"({"level":"info","component":"c","event":"e",)";

net::log_record record_of(std::string_view message, std::span<const net::log_field> fields = {}) {
    return {net::log_level::info, "c", message, {}, "e", fields};
}

/// Returns the message as it appears in its line, without the quotes.
std::string escaped(std::string_view message) {
    const std::string line = to_json_line(record_of(message));
    const std::size_t begin = (head + R"("message":")").size();
    return line.substr(begin, line.rfind(line.ends_with("true}\n") ? R"(","truncated")" : "\"}") - begin);
}

std::string repeated(std::string_view text, std::size_t times) {
    std::string all;
    for (; times > 0; --times) {
        all += text;
    }
    return all;
}

} // namespace

BOOST_AUTO_TEST_CASE(a_line_has_the_event_and_the_typed_fields_of_its_record) {
    const std::vector<net::log_field> fields{
        {"peer", std::uint64_t{2}}, {"skew", -3}, {"dialled", true}, {"level", "x"}};
    const std::vector<net::log_field> common{{"node", 1}, {"peer", "hidden by the record's own field"}};
    const net::wall_time time(std::chrono::microseconds(1'700'000'000'000'001));
    BOOST_TEST(
        to_json_line({net::log_level::warning, "net", "hello", time, "link_up", fields, 4}, common, 5) ==
        R"({"time":"2023-11-14T22:13:20.000001Z","level":"warning","component":"net","event":"link_up",)"
        R"("suppressed":4,"dropped":5,"fields":{"peer":2,"skew":-3,"dialled":true,"level":"x","node":1},)"
        R"("message":"hello"})"
        "\n");
}

BOOST_AUTO_TEST_CASE(integers_that_a_double_would_round_are_written_as_strings) {
    const std::vector<net::log_field> fields{{"a", (std::uint64_t{1} << 53) - 1},
                                             {"b", std::uint64_t{1} << 53},
                                             {"c", std::numeric_limits<std::int64_t>::min()}};
    BOOST_TEST(to_json_line(record_of("", fields)) ==
               head + R"("fields":{"a":9007199254740991,"b":"9007199254740992","c":"-9223372036854775808"},)"
                      R"("message":""})"
                      "\n");
}

BOOST_AUTO_TEST_CASE(quotes_control_characters_and_line_separators_are_escaped) {
    BOOST_TEST(escaped(std::string_view("\"\\\n\0\x1b\x7f", 6)) == R"(\"\\\u000a\u0000\u001b\u007f)");
    BOOST_TEST(escaped("\xc2\x85\xe2\x80\xa8\xe2\x80\xa9") == R"(\u0085\u2028\u2029)");
    const std::string printable = "\xc3\xa4\xe2\x82\xac\xf0\x9f\x8d\xb5\xf4\x8f\xbf\xbf";
    BOOST_TEST(escaped(printable) == printable);
}

BOOST_AUTO_TEST_CASE(each_byte_that_is_not_utf8_is_replaced) {
    // Stray bytes, overlong forms, a surrogate, a code above U+10FFFF, and an incomplete character.
    for (const std::string each : {"\xff\xfe", "\x80", "\xc0\xa2", "\xe0\x9f\xbf", "\xf0\x8f\xbf\xbf",
                                   "\xed\xa0\x80", "\xf4\x90\x80\x80", "\xf8\x90\x80\x80", "\xe2\x82"}) {
        BOOST_TEST(escaped(each) == repeated("\\ufffd", each.size()));
        BOOST_TEST(escaped(each + '"') == repeated("\\ufffd", each.size()) + "\\\"");
    }
}

BOOST_AUTO_TEST_CASE(a_long_message_is_cut_between_characters) {
    for (const std::string character : {"a", "\\", "\n", "\xf0\x9f\x8d\xb5"}) {
        for (std::string prefix; prefix.size() < 6; prefix += 'p') {
            const std::string message = prefix + repeated(character, 5000);
            const std::string line = to_json_line(record_of(message));
            BOOST_TEST(line.size() <= 4096U);
            BOOST_TEST(line.size() > 4090U);
            BOOST_TEST(line.ends_with("\",\"truncated\":true}\n"));
            const std::string kept = escaped(message);
            BOOST_TEST((kept == prefix + repeated(escaped(character), (kept.size() - prefix.size()) /
                                                                          escaped(character).size())));
        }
    }
}

BOOST_AUTO_TEST_CASE(long_fields_leave_room_for_short_ones_and_for_the_message) {
    const std::string text(5000, 'x');
    const std::vector<net::log_field> fields{{"a", text}, {"b", text}, {"c", text}, {"d", text}, {"peer", 2}};
    const std::string kept = text.substr(0, 1022);
    BOOST_TEST(to_json_line(record_of("hello", fields)) ==
               head + R"("fields":{"a":")" + kept + R"(","b":")" + kept +
                   R"(","peer":2},"message":"hello","truncated":true})"
                   "\n");
}

BOOST_AUTO_TEST_CASE(the_sink_drops_lines_instead_of_blocking_and_reports_the_loss) {
    std::array<int, 2> ends{};
    BOOST_TEST_REQUIRE(::pipe2(ends.data(), O_CLOEXEC) == 0);
    BOOST_TEST_REQUIRE(::fcntl(ends[1], F_SETPIPE_SZ, 4096) == 4096);
    const auto read_pipe = [&] {
        std::string text(4096, ' ');
        text.resize(static_cast<std::size_t>(::read(ends[0], text.data(), text.size())));
        return text;
    };
    const int saved = ::dup(STDERR_FILENO);
    BOOST_TEST_REQUIRE(saved >= 0);
    ::dup2(ends[1], STDERR_FILENO);
    json_log_sink sink;
    for (const char* const each : {"fills the pipe", "lost", "lost"}) {
        sink(record_of(each));
    }
    const std::string first = read_pipe();
    sink(record_of("later"));
    const std::string second = read_pipe();
    sink(record_of("last"));
    const std::string third = read_pipe();
    ::dup2(saved, STDERR_FILENO);
    for (const int each : {saved, ends[0], ends[1]}) {
        ::close(each);
    }
    BOOST_TEST(first == head + "\"message\":\"fills the pipe\"}\n");
    BOOST_TEST(second == head + "\"dropped\":2,\"message\":\"later\"}\n");
    BOOST_TEST(third == head + "\"message\":\"last\"}\n");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
