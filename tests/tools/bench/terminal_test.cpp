#include <bench/program/workloads.hpp>
#include <bench/report/terminal.hpp>
#include <bench/workloads/workload.hpp>

#include <boost/test/unit_test.hpp>

#include <sstream>
#include <string>
#include <string_view>

using namespace phoenix;
using namespace phoenix::bench;

BOOST_AUTO_TEST_SUITE(terminal_test)

namespace {

constexpr std::string_view cleared = "\r\x1b[K";

/// A test of 10 s that was ended after its first interval.
result short_run() {
    result made{.about = phoenix_bench().find("ping"), .wanted = {}, .target = "host:7801", .started = ""};
    made.total.client.at_s = 1;
    made.total.client.messages = 1000;
    return made;
}

interval first_second() {
    interval made;
    made.to_s = 1;
    made.messages_per_s = 1000;
    return made;
}

} // namespace

BOOST_AUTO_TEST_CASE(the_total_replaces_the_progress_line) {
    std::ostringstream out;
    terminal shown(out, true);
    shown.begin(short_run());
    shown.add(short_run(), first_second());
    BOOST_TEST(out.str().ends_with("\n  1.00 of 10.0 s"));
    shown.end(short_run());
    BOOST_TEST(out.str().contains("\n  1.00 of 10.0 s" + std::string(cleared) + "total "), out.str());
}

BOOST_AUTO_TEST_CASE(a_loss_of_more_than_one_percent_is_stated_first) {
    result test = short_run();
    net::histogram latencies;
    for (int message = 0; message < 1000; ++message) {
        latencies.record(1);
    }
    test.latencies_ns = latencies.snapshot();
    test.wanted.rate = 1000;
    test.missing = 10;
    BOOST_TEST(!test.failure().has_value());
    test.missing = 11;
    std::ostringstream out;
    terminal(out, false).end(test);
    BOOST_TEST(out.str().starts_with("\nFAILED: 1.10 % of the round trips did not arrive (11 of 1,000)"),
               out.str());
    BOOST_TEST(test.to_json().begin()->key() == "failure");
}

BOOST_AUTO_TEST_CASE(an_error_message_gets_a_line_of_its_own) {
    std::ostringstream out;
    {
        terminal shown(out, true);
        shown.begin(short_run());
        shown.add(short_run(), first_second());
    }
    BOOST_TEST(out.str().ends_with(cleared));
}

BOOST_AUTO_TEST_CASE(output_to_a_file_has_no_progress_line) {
    std::ostringstream out;
    {
        terminal shown(out, false);
        shown.begin(short_run());
        shown.add(short_run(), first_second());
        shown.end(short_run());
    }
    BOOST_TEST(!out.str().contains('\r'));
    BOOST_TEST(!out.str().contains(" of 10.0 s"));
}

BOOST_AUTO_TEST_SUITE_END()
