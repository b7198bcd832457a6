#include <bench/runner/recorder.hpp>

#include <boost/json/value.hpp>
#include <boost/json/value_to.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <fstream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <thread>

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/utsname.h>

namespace phoenix::bench {

namespace {

double seconds(const timeval& time) noexcept {
    constexpr double microseconds = 1e6;
    return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_usec) / microseconds;
}

std::string processor() {
    std::ifstream lines("/proc/cpuinfo");
    for (std::string line; std::getline(lines, line);) {
        const std::size_t colon = line.find(": ");
        if (line.starts_with("model name") && colon != std::string::npos) {
            return line.substr(colon + 2);
        }
    }
    return "unknown";
}

/// Adds up the retransmissions of all open TCP connections of this process. Nodes do not expose their sockets, so each
/// descriptor is tried. The kernel always assigns the lowest free number, so a long gap marks the end.
/// Returns nothing if there are so many descriptors that the time to ask them all would show in the latencies.
std::optional<std::uint64_t> count_retransmissions() noexcept {
    constexpr int descriptors_max = 400;
    constexpr int gap_max = 64;
    std::uint64_t total = 0;
    for (int descriptor = 0, gap = 0; gap < gap_max; ++descriptor) {
        if (descriptor == descriptors_max) {
            return std::nullopt;
        }
        tcp_info found{};
        socklen_t size = sizeof found;
        const bool is_open =
            ::getsockopt(descriptor, IPPROTO_TCP, TCP_INFO, &found, &size) == 0 || errno != EBADF;
        gap = is_open ? 0 : gap + 1;
        total += found.tcpi_total_retrans;
    }
    return total;
}

} // namespace

std::optional<time_summary> time_summary::of(const net::histogram_snapshot& ns) noexcept {
    if (ns.count() == 0) {
        return std::nullopt;
    }
    return time_summary{ns.percentile(50), ns.percentile(99), ns.max()};
}

boost::json::object sample::to_json() const {
    boost::json::object made{{"at_s", at_s},
                             {"cpu_s", cpu_s},
                             {"messages", messages},
                             {"sent_bytes", sent_bytes},
                             {"received_bytes", received_bytes},
                             {"deliveries", deliveries},
                             {"steps", steps},
                             {"obstacle", obstacle}};
    if (retransmissions) {
        made["retransmissions"] = *retransmissions;
    }
    if (lateness) {
        made["lateness_ns"] = {lateness->p50_ns, lateness->p99_ns, lateness->max_ns};
    }
    return made;
}

sample sample::from_json(const boost::json::object& from) {
    sample made{.at_s = from.at("at_s").to_number<double>(),
                .cpu_s = from.at("cpu_s").to_number<double>(),
                .messages = from.at("messages").to_number<std::uint64_t>(),
                .sent_bytes = from.at("sent_bytes").to_number<std::uint64_t>(),
                .received_bytes = from.at("received_bytes").to_number<std::uint64_t>(),
                .deliveries = from.at("deliveries").to_number<std::uint64_t>(),
                .steps = from.at("steps").to_number<std::uint64_t>(),
                .obstacle = boost::json::value_to<std::string>(from.at("obstacle"))};
    if (const boost::json::value* const found = from.if_contains("retransmissions")) {
        made.retransmissions = found->to_number<std::uint64_t>();
    }
    if (const boost::json::value* const found = from.if_contains("lateness_ns")) {
        const auto ns = boost::json::value_to<std::array<std::uint64_t, 3>>(*found);
        made.lateness = {ns[0], ns[1], ns[2]};
    }
    return made;
}

sample operator-(const sample& later, const sample& earlier) noexcept {
    sample between{.at_s = later.at_s - earlier.at_s,
                   .cpu_s = later.cpu_s - earlier.cpu_s,
                   .messages = later.messages - earlier.messages,
                   .sent_bytes = later.sent_bytes - earlier.sent_bytes,
                   .received_bytes = later.received_bytes - earlier.received_bytes,
                   .deliveries = later.deliveries - earlier.deliveries,
                   .overwritten = later.overwritten - earlier.overwritten,
                   .lateness = later.lateness};
    // The count falls if a connection has closed, and the difference is then unknown.
    if (earlier.retransmissions && later.retransmissions >= earlier.retransmissions) {
        between.retransmissions = *later.retransmissions - *earlier.retransmissions;
    }
    return between;
}

bool recorder::awaits_messages_before(net::monotonic_time time) const noexcept {
    return std::ranges::any_of(tracked_, [time](const schedule& times) { return times.due() < time; });
}

std::uint64_t recorder::give_up(net::monotonic_time now) {
    constexpr std::uint64_t missing_max = 50'000'000;
    std::uint64_t missing = 0;
    for (schedule& times : tracked_) {
        for (; times.due() < end_; times.advance()) {
            took(now - times.due());
            if (++missing > missing_max) {
                throw std::runtime_error("more than 50 million messages did not arrive: lower --rate");
            }
        }
    }
    return missing;
}

sample recorder::take_sample(net::monotonic_time now) const {
    sample taken = total_;
    if (complete_) {
        complete_(taken);
    }
    taken.at_s = std::chrono::duration<double>(now.time_since_epoch()).count();
    rusage used{};
    ::getrusage(RUSAGE_SELF, &used);
    taken.cpu_s = seconds(used.ru_utime) + seconds(used.ru_stime);
    taken.retransmissions = count_retransmissions();
    taken.lateness = time_summary::of(lateness_.snapshot());
    return taken;
}

net::histogram_snapshot recorder::take_latencies() {
    net::histogram_snapshot taken = latencies_.snapshot();
    latencies_.reset();
    return taken;
}

boost::json::object describe_machine(const net::loop& here) {
    utsname system{};
    ::uname(&system);
    const std::string_view driver = here.driver_name();
    boost::json::object made{{"cpu", processor()},
                             {"cores", std::thread::hardware_concurrency()},
                             {"kernel", fmt::format("{} {}", system.sysname, system.release)},
                             {"driver", driver == "uring" ? "io_uring" : driver}};
    const net::loop_options& options = here.options();
    if (options.cpu) {
        made["pinned_cpu"] = *options.cpu;
    }
    if (options.busy_poll.count() > 0) {
        made["busy_poll_us"] = options.busy_poll / std::chrono::microseconds(1);
    }
    return made;
}

} // namespace phoenix::bench
