#include <tools/bench/runner/recorder.hpp>

#include <boost/json/value.hpp>
#include <fmt/format.h>

#include <chrono>
#include <fstream>
#include <string>
#include <string_view>
#include <thread>

#include <sys/resource.h>
#include <sys/utsname.h>

namespace bench {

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

} // namespace

boost::json::object sample::to_json() const {
    return {{"at_s", at_s},
            {"cpu_s", cpu_s},
            {"messages", messages},
            {"sent_bytes", sent_bytes},
            {"received_bytes", received_bytes},
            {"deliveries", deliveries}};
}

sample sample::from_json(const boost::json::object& from) {
    return {.at_s = from.at("at_s").to_number<double>(),
            .cpu_s = from.at("cpu_s").to_number<double>(),
            .messages = from.at("messages").to_number<std::uint64_t>(),
            .sent_bytes = from.at("sent_bytes").to_number<std::uint64_t>(),
            .received_bytes = from.at("received_bytes").to_number<std::uint64_t>(),
            .deliveries = from.contains("deliveries") ? from.at("deliveries").to_number<std::uint64_t>() : 0};
}

sample operator-(const sample& later, const sample& earlier) noexcept {
    return {.at_s = later.at_s - earlier.at_s,
            .cpu_s = later.cpu_s - earlier.cpu_s,
            .messages = later.messages - earlier.messages,
            .sent_bytes = later.sent_bytes - earlier.sent_bytes,
            .received_bytes = later.received_bytes - earlier.received_bytes,
            .deliveries = later.deliveries - earlier.deliveries};
}

sample recorder::take_sample(net::monotonic_time now) const {
    sample taken = total_;
    if (update_bytes_) {
        update_bytes_(taken);
    }
    taken.at_s = std::chrono::duration<double>(now.time_since_epoch()).count();
    rusage used{};
    ::getrusage(RUSAGE_SELF, &used);
    taken.cpu_s = seconds(used.ru_utime) + seconds(used.ru_stime);
    return taken;
}

net::histogram_snapshot recorder::take_latencies() {
    net::histogram_snapshot taken = latencies_.snapshot();
    latencies_.reset();
    return taken;
}

boost::json::object describe_machine(std::string_view driver) {
    utsname system{};
    ::uname(&system);
    return {{"cpu", processor()},
            {"cores", std::thread::hardware_concurrency()},
            {"kernel", fmt::format("{} {}", system.sysname, system.release)},
            {"driver", driver == "uring" ? "io_uring" : driver}};
}

std::string boot_id() {
    std::ifstream file("/proc/sys/kernel/random/boot_id");
    std::string id;
    file >> id;
    return id;
}

} // namespace bench
