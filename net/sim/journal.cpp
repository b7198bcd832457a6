#include <phoenix/net/sim/journal.hpp>

#include <fmt/format.h>

#include <array>
#include <cstdio>

namespace phoenix::net::sim {

namespace {

constexpr std::array<std::string_view, static_cast<std::size_t>(happening::note) + 1> names{
    "started",     "stopped",      "killed",  "lost power", "failed",     "paused",    "resumed",
    "slow reader", "clock jumped", "disk",    "file",       "unresolved", "buggified", "log",
    "cut",         "healed",       "clogged", "unclogged",  "connected",  "closed",    "broken",
    "reset",       "silenced",     "sent",    "arrived",    "lost",       "calm",      "note"};
static_assert(names.back() == "note");

std::string in_milliseconds(nanoseconds time) {
    std::array<char, 40> text;
    const int size = std::snprintf(text.data(), text.size(), "%.3f ms",
                                   std::chrono::duration<double, std::milli>(time).count());
    return {text.data(), static_cast<std::size_t>(size)};
}

std::string connection_of(std::uint64_t number) {
    return fmt::format("connection {}", number);
}

} // namespace

std::string_view to_string(happening what) noexcept {
    return names.at(static_cast<std::size_t>(what));
}

std::string details_of(const journal_entry& told) {
    const std::string number = std::to_string(told.number);
    const std::string text(told.text);
    switch (told.what) {
    case happening::started:
        return "process " + number;
    case happening::paused:
        return "for " + in_milliseconds(told.duration);
    case happening::slow_reader:
        return told.duration == nanoseconds(0) ? "ended" : "for " + in_milliseconds(told.duration);
    case happening::clock_jumped:
        return "by " + in_milliseconds(told.duration);
    case happening::cut:
    case happening::clogged:
        return told.number > 1 ? "active faults of this kind: " + number : "";
    case happening::healed:
    case happening::unclogged:
        return told.number > 0 ? "faults of this kind that are still active: " + number : "";
    case happening::connected:
    case happening::closed:
    case happening::reset:
    case happening::silenced:
        return connection_of(told.number);
    case happening::broken:
        // A failed connection request has no number.
        return (told.number == 0 ? "" : connection_of(told.number) + ": ") + text;
    case happening::sent:
    case happening::arrived:
    case happening::lost:
        return fmt::format("message {}, {} bytes, {}{}", number, told.bytes, connection_of(told.connection),
                           told.what == happening::sent ? "" : ", after " + in_milliseconds(told.duration));
    case happening::file:
        return text + ", after " + in_milliseconds(told.duration);
    case happening::calm:
        return "no random faults from now on";
    default:
        return text;
    }
}

std::string to_line(const journal_entry& told) {
    const std::string who = told.node == 0   ? ""
                            : told.peer == 0 ? std::to_string(told.node)
                                             : fmt::format("{} > {}", told.node, told.peer);
    std::array<char, 80> columns;
    const int size = std::snprintf(columns.data(), columns.size(), "%12.6f  %-7s %-12s  ",
                                   std::chrono::duration<double>(told.at).count(), who.c_str(),
                                   std::string(to_string(told.what)).c_str());
    std::string line(columns.data(), static_cast<std::size_t>(size));
    const std::string indent(line.size(), ' ');
    for (const char each : details_of(told)) {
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
