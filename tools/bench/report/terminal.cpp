#include <bench/report/terminal.hpp>

#include <phoenix/config.hpp>

#include <bench/report/text.hpp>
#include <bench/runner/sweep.hpp>

#include <boost/json/value_to.hpp>
#include <fmt/format.h>

#include <cstddef>
#include <initializer_list>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>

namespace phoenix::bench {

namespace {

constexpr std::size_t name_width = 24;
constexpr std::size_t column_width = 15;

std::string right(std::string_view text, std::size_t width) {
    return std::string(width > text.size() ? width - text.size() : 1, ' ').append(text);
}

std::string left(std::string_view text, std::size_t width) {
    return std::string(text) + std::string(width > text.size() ? width - text.size() : 1, ' ');
}

std::string row(std::string_view name, std::initializer_list<std::string> values) {
    std::string line = left(name, name_width);
    for (const std::string& each : values) {
        line += right(each, column_width);
    }
    return line.erase(line.find_last_not_of(' ') + 1) + "\n";
}

std::string from_ns(double ns) {
    constexpr double ns_a_second = 1e9;
    return short_time(ns / ns_a_second);
}

std::string time_of(const std::optional<time_summary>& times, std::uint64_t time_summary::* field) {
    return times ? from_ns(static_cast<double>((*times).*field)) : "";
}

std::string count_of(std::optional<std::uint64_t> number) {
    return number ? count(*number) : "-";
}

/// Returns a row of the table of intervals.
std::string timed_row(std::string_view name, const std::string& rate, const std::string& payload,
                      const std::string& retransmissions, const std::optional<time_summary>& times) {
    return row(name, {rate, payload, retransmissions, time_of(times, &time_summary::p50_ns),
                      time_of(times, &time_summary::p99_ns), time_of(times, &time_summary::max_ns)});
}

/// `pace` says when messages are sent.
void print_heading(std::ostream& out, const result& test, const std::string& pace) {
    const plan& wanted = test.wanted;
    const boost::json::value* const program = test.server_machine.if_contains("program");
    out << "phoenix-bench " PHOENIX_VERSION_STRING ": " << test.about.name
        << (wanted.is_reverse ? " from " : " to ") << test.target
        << (program != nullptr ? " (" + printable(boost::json::value_to<std::string>(*program)) + ")" : "")
        << ", "
        << (test.about.receives_objects ? plural(wanted.objects, "object")
                                        : plural(wanted.parallel, test.about.worker))
        << ", " << plural(wanted.bytes, "byte") << " each, " << pace
        << (!wanted.is_open_loop()     ? ""
            : wanted.has_even_arrivals ? " at even intervals"
                                       : " at random times")
        << (wanted.pipeline > 1 ? " with " + count(wanted.pipeline) + " messages at a time" : "") << "\n"
        << test.settings() << "\n\n";
}

std::string seconds_of(const interval& part) {
    return fmt::format("{} - {} s", right(with_decimals(part.from_s, 1), 7),
                       right(with_decimals(part.to_s, 1), 7));
}

/// Returns "round trip" for "round trips".
std::string_view singular(std::string_view unit) {
    return unit.substr(0, unit.size() - 1);
}

void print_latencies(std::ostream& out, const result& test) {
    const net::histogram_snapshot& ns = test.latencies_ns;
    if (ns.count() == 0) {
        return;
    }
    out << (test.nodes.empty() ? "\nlatency\n" : "\nuntil visible at all nodes\n")
        << row("  min", {from_ns(static_cast<double>(ns.min()))}) << row("  mean", {from_ns(ns.mean())});
    for (const percentile& each : percentiles) {
        // Stop if there are so few values that this percentile would equal the maximum.
        if (static_cast<double>(ns.count()) * (100 - each.percent) < 100) {
            break;
        }
        out << row(std::string("  ").append(each.name),
                   {from_ns(static_cast<double>(ns.percentile(each.percent)))});
    }
    out << row("  max", {from_ns(static_cast<double>(ns.max()))});
    if (test.overdue + test.missing > 0) {
        out << "  These include " << count(test.overdue) << " that arrived after the end, and "
            << count(test.missing) << " that did not arrive.\n";
    }
}

void print_costs(std::ostream& out, const result& test) {
    const auto messages = static_cast<double>(test.total.messages());
    if (messages == 0) {
        return;
    }
    const auto both = [&](std::string_view name, auto&& value) {
        out << row(name,
                   {value(test.total.client), test.total.server ? value(*test.total.server) : "unknown"});
    };
    out << "\n" << row("per " + std::string(singular(test.about.unit)), {"client", "server"});
    both("  CPU time", [&](const sample& side) { return short_time(side.cpu_s / messages); });
    const auto bytes = [&](const sample& side, std::uint64_t all) {
        return side.knows_bytes() ? short_bytes(static_cast<double>(all) / messages) : "unknown";
    };
    both("  sent", [&](const sample& side) { return bytes(side, side.sent_bytes); });
    both("  received", [&](const sample& side) { return bytes(side, side.received_bytes); });
}

void print_nodes(std::ostream& out, const result& test) {
    if (const double error_us = test.clock_error_us(); error_us > 0) {
        constexpr double ns_per_us = 1000;
        out << row("  clock error, at most", {from_ns(error_us * ns_per_us)});
    }
    const auto writes = static_cast<double>(test.total.messages());
    const auto print = [&](std::string_view name, const sample& done, const net::histogram_snapshot& ns) {
        const auto latency = [&](double percent) {
            return ns.count() > 0 ? from_ns(static_cast<double>(ns.percentile(percent))) : "-";
        };
        out << row(name, {count(done.deliveries),
                          done.deliveries > 0 ? short_bytes(done.bytes_per_delivery()) : "-", latency(50),
                          latency(99), writes > 0 ? short_time(done.cpu_s / writes) : "-"});
    };
    out << "\n" << row("node", {"deliveries", "per delivery", "p50", "p99", "CPU per write"});
    for (const node_result& node : test.nodes) {
        print("  " + node.address, node.total, node.latencies_ns);
    }
    print("  all", test.total.server.value_or(sample()), test.latencies_ns);
}

} // namespace

void flush_output(std::ostream& out) {
    if (!out.flush()) {
        throw std::runtime_error(
            "cannot write the results to the standard output: check that the disk is not full, "
            "and that the program that reads them still runs");
    }
}

void terminal::begin(const result& test) {
    const plan& wanted = test.wanted;
    print_heading(out_, test,
                  wanted.is_open_loop()
                      ? fmt::format("{} {}/s are due", short_number(wanted.rate), test.about.unit)
                      : "closed loop");
    const bool has_latency = test.about.has_latency;
    out_ << row("", {std::string(test.about.unit) + "/s", "payload", "retransmitted",
                     has_latency ? "p50" : "", has_latency ? "p99" : "", has_latency ? "max" : ""});
    flush_output(out_);
    has_progress_ = is_interactive_;
}

void terminal::add(const result& test, const interval& last) {
    clear_progress();
    out_ << timed_row(seconds_of(last), short_number(last.messages_per_s), short_bits(last.bits_per_s),
                      count_of(last.retransmissions), last.took);
    const plan& wanted = test.wanted;
    if (is_interactive_ && (wanted.is_endless() || last.to_s < wanted.seconds)) {
        out_ << "  " << short_number(last.to_s)
             << (wanted.is_endless() ? " s; Ctrl-C shows the total"
                                     : " of " + short_number(wanted.seconds) + " s");
        has_progress_ = true;
    }
    flush_output(out_);
}

void terminal::end(const result& test) {
    clear_progress();
    if (const std::optional<std::string> failure = test.failure()) {
        out_ << "\nFAILED: " << *failure << "\n\n";
    }
    const activity& total = test.total;
    out_ << row("total", {short_number(test.messages_per_s()), short_bits(test.bits_per_s(total)),
                          count_of(total.retransmissions())});
    if (total.client.overwritten > 0) {
        out_ << row("overwritten",
                    {short_number(static_cast<double>(total.client.overwritten) / total.seconds())});
    }
    if (total.lateness()) {
        out_ << timed_row("sender's own lateness", "", "", "", total.lateness());
    }
    print_latencies(out_, test);
    if (test.nodes.empty()) {
        print_costs(out_, test);
    } else {
        print_nodes(out_, test);
    }
}

void terminal::begin_sweep(const result& first) {
    print_heading(out_, first,
                  fmt::format("a sweep in steps of {} s, with messages", short_number(first.wanted.seconds)));
    out_ << row("rate (-b)", {std::string(first.about.unit) + "/s", "payload", "p50", "p99", "lateness p99"});
}

void terminal::add_step(const sweep& steps, const result& last) {
    const std::optional<time_summary> took = time_summary::of(last.latencies_ns);
    std::string line = row(short_number(last.wanted.rate),
                           {short_number(last.messages_per_s()), short_bits(last.bits_per_s(last.total)),
                            time_of(took, &time_summary::p50_ns), time_of(took, &time_summary::p99_ns),
                            time_of(last.total.lateness(), &time_summary::p99_ns)});
    line.pop_back();
    out_ << line << (last.is_overloaded() ? "  overloaded" : steps.meets_limit(last) ? "" : "  too slow");
    if (last.missing > 0) {
        out_ << "  " << count(last.missing) << " missing";
    }
    if (last.total.client.overwritten > 0) {
        out_ << "  " << count(last.total.client.overwritten) << " overwritten";
    }
    out_ << "\n";
    flush_output(out_);
}

void terminal::end_sweep(const sweep& steps) {
    const std::string limit = from_ns(static_cast<double>(steps.p99_limit().count()));
    if (const result* const best = steps.best()) {
        out_ << fmt::format("\nHighest throughput with a p99 of at most {}: {} {}/s (-b {:.10g})\n", limit,
                            short_number(best->messages_per_s()), best->about.unit, best->wanted.rate);
    } else {
        out_ << "\nNo rate has a p99 of at most " << limit << "; choose another limit with --p99.\n";
    }
}

void terminal::clear_progress() {
    if (has_progress_) {
        out_ << "\r\x1b[K" << std::flush;
        has_progress_ = false;
    }
}

} // namespace phoenix::bench
