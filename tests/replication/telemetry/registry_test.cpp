#include <phoenix/replication/telemetry.hpp>

#include "telemetry/metric_names.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <limits>
#include <stdexcept>
#include <string>
#include <system_error>
#include <vector>

namespace phoenix::replication::telemetry {

BOOST_AUTO_TEST_SUITE(registry_test)

namespace {

/// Returns the text of all metrics except the registry's own.
[[nodiscard]] std::string scrape(registry& metrics) {
    std::vector<metric_family> all = metrics.collect();
    std::erase_if(all, [](const metric_family& each) { return each.name.starts_with("phoenix_"); });
    return to_string(all);
}

} // namespace

BOOST_AUTO_TEST_CASE(metrics_are_written_in_the_text_format_of_prometheus) {
    registry metrics;
    metrics.add_gauge("tea_pots", "Pots.").set(-3);
    metrics.add_counter("tea_cups_total", "Cups.", {{"sort", "green"}, {"size", "big"}}).add(12'345'678'901);
    metrics.add_counter("tea_cups_total", "Cups.", {{"size", "big"}, {"sort", "green"}}).add();
    const registration steeping = metrics.add_collector([](metric_writer& out) {
        auto times = out.gauge("tea_steep_seconds", "Time.");
        times.add({{"sort", "white"}}, std::numeric_limits<double>::infinity());
        times.add({{"sort", "black"}}, std::chrono::milliseconds(1500));
        static_cast<void>(out.gauge("tea_without_series", "Left out."));
    });
    BOOST_TEST(scrape(metrics) == R"(# HELP tea_cups_total Cups.
# TYPE tea_cups_total counter
tea_cups_total{size="big",sort="green"} 12345678902
# HELP tea_pots Pots.
# TYPE tea_pots gauge
tea_pots -3
# HELP tea_steep_seconds Time.
# TYPE tea_steep_seconds gauge
tea_steep_seconds{sort="black"} 1.5
tea_steep_seconds{sort="white"} +Inf
)");
}

BOOST_AUTO_TEST_CASE(a_histogram_has_cumulative_buckets_in_the_base_unit) {
    registry metrics;
    net::histogram& waits_ms = metrics.add_histogram("tea_wait_seconds", "Waits.", {{0.01, 1}, 1000});
    for (const std::uint64_t each : {10, 11, 479, 5000}) {
        waits_ms.record(each);
    }
    BOOST_TEST(scrape(metrics) == R"(# HELP tea_wait_seconds Waits.
# TYPE tea_wait_seconds histogram
tea_wait_seconds_bucket{le="0.01"} 1
tea_wait_seconds_bucket{le="1"} 3
tea_wait_seconds_bucket{le="+Inf"} 4
tea_wait_seconds_sum 5.5
tea_wait_seconds_count 4
)");
    BOOST_CHECK_THROW(static_cast<void>(metrics.add_histogram("tea_bytes", "Sizes.", {{2, 1}})),
                      std::system_error);
}

BOOST_AUTO_TEST_CASE(names_that_break_the_conventions_are_refused) {
    registry metrics;
    const auto gauge = [&](const char* name, const char* help = "Help.", label_set labels = {}) {
        static_cast<void>(metrics.add_gauge(name, help, std::move(labels)));
    };
    for (const char* const name : {"", "teaPots", "tea-pots", "1tea", "tea_total", "tea_ms", "tea_count"}) {
        BOOST_CHECK_THROW(gauge(name), std::system_error);
    }
    for (const char* const help : {"", "two\nlines", "a\\b"}) {
        BOOST_CHECK_THROW(gauge("tea", help), std::system_error);
    }
    for (const label_set& labels : {label_set{{"le", "1"}}, {{"__name__", "x"}}, {{"a", "1"}, {"a", "2"}}}) {
        BOOST_CHECK_THROW(gauge("tea", "Help.", labels), std::system_error);
    }
    BOOST_CHECK_THROW(static_cast<void>(metrics.add_counter("tea_cups", "Help.")), std::system_error);
    BOOST_CHECK_THROW(static_cast<void>(metrics.add_counter("tea_ms_total", "Help.")), std::system_error);
    BOOST_TEST(scrape(metrics) == "");
    gauge("tea");
    BOOST_CHECK_THROW(static_cast<void>(metrics.add_histogram("tea", "Help.", {})), std::system_error);
}

BOOST_AUTO_TEST_CASE(label_values_become_valid_utf8_of_limited_length) {
    BOOST_TEST(printable_label("th\u00e9 \u8336 \U0001f375") == "th\u00e9 \u8336 \U0001f375");
    BOOST_TEST(printable_label(std::string("a\n\0\x7f\xff", 5)) == R"(a\x0a\x00\x7f\xff)");
    // A truncated character, an overlong form, a surrogate, and a code point above U+10FFFF.
    BOOST_TEST(printable_label("\xe8\xa1") == R"(\xe8\xa1)");
    BOOST_TEST(printable_label("\xe0\x80\xaf") == R"(\xe0\x80\xaf)");
    BOOST_TEST(printable_label("\xed\xa0\x80") == R"(\xed\xa0\x80)");
    BOOST_TEST(printable_label("\xf4\x90\x80\x80") == R"(\xf4\x90\x80\x80)");
    const std::string almost_full(label_value_bytes_max - 1, 'a');
    BOOST_TEST(printable_label(almost_full + "\u8336\u8336") == almost_full + "\u8336");

    registry metrics;
    static_cast<void>(metrics.add_gauge("tea", "Help.", {{"sort", "\"} 1\n\\"}}));
    BOOST_TEST(scrape(metrics).ends_with(R"(tea{sort="\"} 1\\x0a\\"} 0)" + std::string("\n")));
}

BOOST_AUTO_TEST_CASE(the_series_of_a_collector_end_with_its_registration) {
    registration kept;
    registry metrics;
    kept = metrics.add_collector([](metric_writer& out) { out.gauge("tea", "Help.").add(1); });
    BOOST_TEST(scrape(metrics) != "");
    kept = {};
    BOOST_TEST(scrape(metrics) == "");
}

BOOST_AUTO_TEST_CASE(a_faulty_collector_does_not_spoil_the_scrape) {
    std::vector<std::string> failures;
    registry metrics([&](const std::string& what) { failures.push_back(what); });
    const registration throwing =
        metrics.add_collector([](metric_writer&) { throw std::runtime_error("spilt"); });
    const registration twice = metrics.add_collector([](metric_writer& out) {
        out.gauge("tea", "Help.").add(1);
        out.gauge("tea", "Help.").add(1);
    });
    BOOST_TEST(scrape(metrics) == "# HELP tea Help.\n# TYPE tea gauge\ntea 1\n");
    BOOST_TEST_REQUIRE(failures.size() == 2U);
    BOOST_TEST(failures[0].ends_with("spilt"));
    BOOST_TEST(failures[1].contains("tea"));
    BOOST_TEST(to_string(metrics.collect()).contains("\nphoenix_collector_failures_total 3\n"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::telemetry
