#include <phoenix/net/sim/journal.hpp>

#include <fmt/format.h>

#include <array>

namespace phoenix::net::sim {

namespace {

constexpr std::array<std::string_view, static_cast<std::size_t>(happening::note) + 1> names{
    "started",     "stopped",      "killed",  "lost power", "failed",     "paused",    "resumed",
    "slow reader", "clock jumped", "disk",    "file",       "unresolved", "buggified", "log",
    "cut",         "healed",       "clogged", "unclogged",  "connected",  "closed",    "broken",
    "reset",       "silenced",     "sent",    "arrived",    "lost",       "calm",      "note"};
static_assert(names.back() == "note");

std::string in_milliseconds(nanoseconds time) {
    return fmt::format("{:.3f} ms", std::chrono::duration<double, std::milli>(time).count());
}

std::string connection_of(std::uint64_t number) {
    return fmt::format("connection {}", number);
}

} // namespace

std::string_view to_string(happening what) noexcept {
    return names.at(static_cast<std::size_t>(what));
}

std::string details_of(const journal_entry& entry) {
    const std::string number = std::to_string(entry.number);
    const std::string text(entry.text);
    switch (entry.what) {
    case happening::started:
        return "process " + number;
    case happening::paused:
        return "for " + in_milliseconds(entry.duration);
    case happening::slow_reader:
        return entry.duration == nanoseconds(0) ? "ended" : "for " + in_milliseconds(entry.duration);
    case happening::clock_jumped:
        return "by " + in_milliseconds(entry.duration);
    case happening::cut:
    case happening::clogged:
        return entry.number > 1 ? "active faults of this kind: " + number : "";
    case happening::healed:
    case happening::unclogged:
        return entry.number > 0 ? "faults of this kind that are still active: " + number : "";
    case happening::connected:
    case happening::closed:
    case happening::reset:
    case happening::silenced:
        return connection_of(entry.number);
    case happening::broken:
        // A failed connection request has no number.
        return (entry.number == 0 ? "" : connection_of(entry.number) + ": ") + text;
    case happening::sent:
    case happening::arrived:
    case happening::lost:
        return fmt::format("message {}, {} bytes, {}{}", number, entry.bytes,
                           entry.connection == 0 ? "UDP" : connection_of(entry.connection),
                           entry.what == happening::sent ? "" : ", after " + in_milliseconds(entry.duration));
    case happening::file:
        return text + ", after " + in_milliseconds(entry.duration);
    case happening::calm:
        return "no random faults from now on";
    default:
        return text;
    }
}

std::string to_line(const journal_entry& entry) {
    const std::string who = entry.node == 0   ? ""
                            : entry.peer == 0 ? std::to_string(entry.node)
                                              : fmt::format("{} > {}", entry.node, entry.peer);
    std::string line =
        fmt::format("{:12.6f}  {:<7} {:<12}  ", std::chrono::duration<double>(entry.at).count(), who,
                    to_string(entry.what));
    const std::string indent(line.size(), ' ');
    for (const char each : details_of(entry)) {
        const auto code = static_cast<unsigned char>(each);
        if (each == '\n') {
            line += each + indent;
        } else {
            line += code < 0x20 || code == 0x7f ? '?' : each;
        }
    }
    line.erase(line.find_last_not_of(" \n") + 1);
    return line + '\n';
}

} // namespace phoenix::net::sim
