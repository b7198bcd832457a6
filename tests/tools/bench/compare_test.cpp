// Tests of `phoenix-bench compare` with recorded runs, so that the data has the noise of a real machine.
#include "../../net/random_seed.hpp"
#include "recorded_runs.hpp"
#include <bench/compare/compare.hpp>

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstddef>
#include <optional>
#include <random>
#include <sstream>
#include <stdexcept>
#include <string>
#include <vector>

using namespace phoenix;
using namespace phoenix::bench;

BOOST_AUTO_TEST_SUITE(compare_test)

namespace {

using runs = std::vector<saved_run>;

runs recorded_runs() {
    runs all;
    for (const auto& [rate, p50, p99, client, server] : testing::recorded_pings) {
        all.push_back({"recorded", "", {}, {rate, std::nullopt, p50, p99, client, server, std::nullopt}});
    }
    return all;
}

/// Returns the given runs, with their results changed as if everything took `factor` times as long.
runs slow_down(runs all, double factor) {
    for (saved_run& each : all) {
        for (std::size_t index = 0; index < metrics.size(); ++index) {
            std::optional<double>& value = each.values[index];
            if (value) {
                *value *= metrics[index].higher_is_better ? 1 / factor : factor;
            }
        }
    }
    return all;
}

struct sides {
    runs a;
    runs b;
};

/// Draws `count` random runs for each side. No run is on both sides.
template <class Random>
sides draw(const runs& all, std::size_t count, Random& random) {
    runs drawn = all;
    std::ranges::shuffle(drawn, random);
    const auto middle = drawn.begin() + static_cast<std::ptrdiff_t>(count);
    return {runs(drawn.begin(), middle), runs(middle, middle + static_cast<std::ptrdiff_t>(count))};
}

bool has(const comparison& found, verdict wanted) {
    return std::ranges::count(found.differences, wanted, &difference::about_b) > 0;
}

/// Returns a run whose only result is this median latency.
saved_run run_with(double p50) {
    saved_run made{"a.json, run 1", "", {{"workload", "ping"}, {"bytes", "64"}}, {}};
    made.values[2] = p50;
    return made;
}

constexpr const char* document = R"({
    "program": "phoenix-bench 0.1.0", "started": "2026-12-22T17:30:00Z", "workload": "ping", "loop": "closed",
    "options": {"seconds": 10, "bytes": 64, "rate": 0.5},
    "totals": {"messages_per_s": 40000.0, "bits_per_s": 20480000.0},
    "latency_us": {"p50": 20, "p99": 40.5},
    "client": {"cpu_us_per_message": 11.5}, "server": {"cpu_us_per_message": 10.5}
})";

/// Returns `document` with each `from` replaced by `to`.
std::string document_with(const std::string& from, const std::string& to) {
    std::string text = document;
    for (std::size_t at = text.find(from); at != std::string::npos; at = text.find(from, at + to.size())) {
        text.replace(at, from.size(), to);
    }
    return text;
}

std::string print(const runs& a, const runs& b, bool as_json = false) {
    std::ostringstream out;
    print_comparison(a, b, as_json, out);
    return out.str();
}

template <class Call>
std::string error_of(const Call& call) {
    try {
        call();
    } catch (const std::runtime_error& error) {
        return error.what();
    }
    return "no error";
}

std::string error_of_files(const std::vector<std::string>& files) {
    std::ostringstream out;
    return error_of([&] { compare_files(files, false, out); });
}

constexpr std::size_t rounds = 1000;
constexpr std::size_t runs_per_side = 10;

} // namespace

BOOST_AUTO_TEST_CASE(runs_of_one_build_rarely_show_a_difference) {
    std::mt19937_64 random(phoenix::net::testing::random_seed());
    const runs all = recorded_runs();
    std::size_t wrong = 0;
    for (std::size_t round = 0; round < rounds; ++round) {
        const auto [a, b] = draw(all, runs_per_side, random);
        const comparison found = compare(a, b);
        wrong += std::size_t{has(found, verdict::worse) || has(found, verdict::better)};
    }
    BOOST_TEST(wrong <= rounds * 5 / 100);
}

BOOST_AUTO_TEST_CASE(a_slowdown_of_ten_percent_is_found) {
    std::mt19937_64 random(phoenix::net::testing::random_seed());
    const runs all = recorded_runs();
    std::size_t worse = 0;
    std::size_t better = 0;
    std::size_t in_range = 0;
    for (std::size_t round = 0; round < rounds / 2; ++round) {
        const auto [a, b] = draw(all, runs_per_side, random);
        const runs slow = slow_down(b, 1.1);
        const comparison slower = compare(a, slow);
        worse += std::size_t{has(slower, verdict::worse)};
        better += std::size_t{has(compare(slow, a), verdict::better)};
        in_range += std::ranges::all_of(slower.differences, [](const difference& each) {
            const double truth = each.what->higher_is_better ? 1 / 1.1 : 1.1;
            return each.ratio_min <= truth * 1.0001 && truth * 0.9999 <= each.ratio_max;
        });
    }
    BOOST_TEST(worse >= rounds / 2 * 95 / 100);
    BOOST_TEST(better == worse);
    BOOST_TEST(in_range >= rounds / 2 * 95 / 100);
}

BOOST_AUTO_TEST_CASE(six_runs_on_each_side_can_show_a_difference) {
    runs a;
    runs b;
    for (std::size_t count = 1; count <= runs_needed; ++count) {
        a.push_back(run_with(20));
        b.push_back(run_with(22));
        const difference found = compare(a, b).differences.at(0);
        BOOST_TEST(found.ratio == 1.1, boost::test_tools::tolerance(1e-9));
        BOOST_TEST((found.about_b == (count < runs_needed ? verdict::too_few_runs : verdict::worse)));
    }
    BOOST_TEST((compare(a, a).differences.at(0).about_b == verdict::no_difference));
}

BOOST_AUTO_TEST_CASE(a_metric_that_one_run_lacks_is_left_out) {
    const runs a = parse_runs(document, "a.json");
    const runs b = parse_runs(document + document_with("p99", "max"), "b.json");
    BOOST_TEST(compare(a, a).differences.size() == 5);
    BOOST_TEST(compare(a, b).differences.size() == 4);
    const runs nothing{saved_run{"a.json, run 1", "", {}, {}}};
    BOOST_TEST(error_of([&] { (void)compare(nothing, nothing); }) ==
               "cannot compare these runs: no metric has a positive value in all of them");
}

BOOST_AUTO_TEST_CASE(runs_with_other_settings_are_refused) {
    const runs a = parse_runs(document, "a.json");
    const auto error_with = [&](const std::string& from, const std::string& to) {
        return error_of([&] { (void)compare(a, parse_runs(document_with(from, to), "b.json")); });
    };
    const std::string start = "cannot compare runs with different settings: ";
    BOOST_TEST(error_with("ping", "join") ==
               start + "workload is ping in a.json, run 1, and join in b.json, run 1");
    BOOST_TEST(error_with("64", "128") == start + "bytes is 64 in a.json, run 1, and 128 in b.json, run 1");
    BOOST_TEST(error_with("0.5", "7e5") ==
               start + "rate is 0.5 in a.json, run 1, and 700000 in b.json, run 1");
    BOOST_TEST(error_with("\"bytes\"", "\"new\"") == "no error");
}

BOOST_AUTO_TEST_CASE(rates_are_compared_unless_the_user_has_chosen_them) {
    const auto names = [](const std::string& text) {
        std::string all;
        const runs a = parse_runs(text, "a.json");
        for (const difference& each : compare(a, a).differences) {
            all += std::string(each.what->name) + ", ";
        }
        return all;
    };
    const std::string latency = "p50 latency, p99 latency, ";
    const std::string cpu = "client CPU per message, server CPU per message, ";
    BOOST_TEST(names(document) == "messages per second, " + latency + cpu);
    BOOST_TEST(names(document_with("closed", "open")) == latency + cpu);
    BOOST_TEST(names(document_with("ping", "stream")) ==
               "throughput, " + latency + cpu + "total CPU per message, ");
}

BOOST_AUTO_TEST_CASE(invalid_documents_are_refused) {
    const auto error_with = [](const std::string& text) {
        return error_of([&] { (void)parse_runs(text, "a.json"); });
    };
    BOOST_TEST(error_with(" \n") == "a.json: expected the output of phoenix-bench --json, found nothing");
    BOOST_TEST(error_with(document + std::string("{\"started\": ")) ==
               "a.json, run 2: expected a JSON document, but the file ends before the document is complete");
    BOOST_TEST(error_with(document_with("\"workload\"", "\"failure\": \"\", \"workload\"")) ==
               "a.json, run 1: expected a run that has succeeded, found one that has lost messages");
    BOOST_TEST(error_with("ping") == "a.json, run 1: expected a JSON document, found an error: syntax error");
    for (const std::string text : {"[1]", "{}", "{\"started\": 5}"}) {
        BOOST_TEST(
            error_with(text) ==
            "a.json, run 1: expected the output of phoenix-bench --json, found no text for \"started\"");
    }
}

BOOST_AUTO_TEST_CASE(the_conclusion_names_all_differences) {
    const runs a(runs_needed, parse_runs(document, "a.json").front());
    const auto conclusion = [&](const runs& b) {
        const std::string text = print(a, b);
        return text.substr(text.rfind('\n', text.size() - 2) + 1);
    };
    BOOST_TEST(conclusion({a.front()}) == "These are too few runs to tell a difference from noise. "
                                          "Use at least 6 runs on each side.\n");
    BOOST_TEST(conclusion(a) == "No difference was found between A and B.\n");
    BOOST_TEST(conclusion(slow_down(a, 1.25)) ==
               "B is worse than A: messages per second -20.0 %, p50 latency +25.0 %, p99 latency +25.0 %, "
               "client CPU per message +25.0 %, server CPU per message +25.0 %.\n");
    const runs mixed(runs_needed, parse_runs(document_with("20,", "18,"), "b.json").front());
    BOOST_TEST(conclusion(mixed) == "B is better than A: p50 latency -10.0 %.\n");
    const runs later(runs_needed, parse_runs(document_with("17:30", "17:31"), "b.json").front());
    BOOST_TEST(conclusion(slow_down(later, 0.5))
                   .ends_with("-50.0 %. But the machine may have changed between the runs of A and those of "
                              "B. Alternate them to be sure.\n"));
}

BOOST_AUTO_TEST_CASE(a_comparison_is_printed_as_a_table_or_as_json) {
    const runs a(runs_needed, parse_runs(document, "a.json").front());
    const std::string table = print(a, slow_down(a, 1.1));
    BOOST_TEST(table.starts_with("6 runs of A, 6 of B\n"));
    BOOST_TEST(table.contains(
        "\np50 latency                 20.0 us      22.0 us  1.100  1.100 to 1.100  slower\n"));
    const std::string json = print(a, a, true);
    BOOST_TEST(json.contains(R"({"metric":"latency_us.p50","median_a":2E1,"median_b":2E1,"ratio":1E0,)"
                             R"("verdict":"no difference found","ratio_min":1E0,"ratio_max":1E0})"));
    BOOST_TEST(json.ends_with(R"("summary":"No difference was found between A and B."})"
                              "\n"));
}

BOOST_AUTO_TEST_CASE(files_are_divided_into_two_sides) {
    const std::string usage =
        "expected files of both sides with 'vs' between them: compare A.json... vs B.json...";
    BOOST_TEST(error_of_files({"a.json"}) == usage);
    BOOST_TEST(error_of_files({"a.json", "b.json", "c.json"}) == usage);
    BOOST_TEST(error_of_files({"a.json", "vs"}) == usage);
    BOOST_TEST(error_of_files({"vs", "a.json"}) == usage);
    const std::string missing = "expected a file that can be read, found none at /missing/";
    BOOST_TEST(error_of_files({"/missing/a.json", "/missing/b.json"}) == missing + "a.json");
    BOOST_TEST(error_of_files({"/dev/null", "vs", "/missing/b.json"}) ==
               "/dev/null: expected the output of phoenix-bench --json, found nothing");
}

BOOST_AUTO_TEST_SUITE_END()
