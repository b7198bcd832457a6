#include <tools/bench/report/terminal.hpp>

#include <phoenix/config.hpp>

#include <tools/bench/report/text.hpp>

#include <boost/json/value_to.hpp>
#include <fmt/format.h>

#include <cstddef>
#include <initializer_list>
#include <stdexcept>
#include <string>
#include <string_view>

namespace bench {

namespace {

constexpr std::size_t name_width = 27;
constexpr std::size_t column_width = 16;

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
    return line + "\n";
}

std::string from_ns(double ns) {
    constexpr double ns_a_second = 1e9;
    return short_time(ns / ns_a_second);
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
    const boost::json::value* const program = test.server_machine.if_contains("program");
    out_ << "phoenix-bench " PHOENIX_VERSION_STRING ": " << test.about.name << " to " << test.target
         << (program != nullptr ? " (" + printable(boost::json::value_to<std::string>(*program)) + ")" : "")
         << ", "
         << (test.about.receives_objects ? plural(wanted.objects, "object")
                                         : plural(wanted.parallel, test.about.worker))
         << ", " << plural(wanted.bytes, "byte") << " each, "
         << (wanted.is_open_loop()
                 ? fmt::format("{} {}/s are due", short_number(wanted.rate), test.about.unit)
                 : std::string("closed loop"))
         << (wanted.pipeline > 1 ? " with " + count(wanted.pipeline) + " messages at a time" : "") << "\n"
         << test.settings() << "\n\n"
         << row("", {std::string(test.about.unit) + "/s", "payload", test.about.has_latency ? "p50" : "",
                     test.about.has_latency ? "p99" : "", test.about.has_latency ? "max" : ""});
    flush_output(out_);
    has_progress_ = is_interactive_;
}

void terminal::add(const result& test, const interval& last) {
    clear_progress();
    const auto latency = [&](std::uint64_t interval::latencies::* value) {
        return last.took ? from_ns(static_cast<double>((*last.took).*value)) : std::string();
    };
    out_ << row(seconds_of(last),
                {short_number(last.messages_per_s), short_bits(last.bits_per_s),
                 latency(&interval::latencies::p50_ns), latency(&interval::latencies::p99_ns),
                 latency(&interval::latencies::max_ns)});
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
    const double rate = static_cast<double>(test.total.messages()) / test.total.seconds();
    out_ << row("total", {short_number(rate), short_bits(test.bits_per_s(test.total))});
    print_latencies(out_, test);
    if (test.nodes.empty()) {
        print_costs(out_, test);
    } else {
        print_nodes(out_, test);
    }
}

void terminal::clear_progress() {
    if (has_progress_) {
        out_ << "\r\x1b[K" << std::flush;
        has_progress_ = false;
    }
}

} // namespace bench
