#include "raft/consensus/input_checks.hpp"

#include <phoenix/replication/error.hpp>

#include "base/number_max.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <variant>

namespace phoenix::replication::raft {

namespace {

/// The highest time of a group, in microseconds. The longest lease can be added without an overflow.
constexpr std::uint64_t group_time_max = number_max / 2;

/// The longest time between two entries, in microseconds: nine years under one leader.
constexpr std::uint64_t entry_gap_max = std::uint64_t{1} << 48;

void check_append(const append_request& request, term leader_term) {
    expect_between("a leader's term", 1, number_max, leader_term.value);
    expect_between("a previous index", 0, number_max, request.previous.value);
    expect_between("a previous term", 0, leader_term.value, request.previous_term.value);
    expect_between("a commit index", 0, number_max, request.committed.value);
    term previous_term = request.previous_term;
    std::optional<std::chrono::microseconds> previous_time;
    for (const entry& each : request.entries) {
        check_entry(each, previous_term, previous_time, leader_term);
        previous_term = each.term;
        previous_time = each.time;
    }
}

} // namespace

void refuse_number(std::string_view name, std::uint64_t least, std::uint64_t most, std::uint64_t found) {
    const std::string range = least == most ? " of " : fmt::format(" from {} to ", least);
    throw_error(errc::protocol_violation, fmt::format("expected {}{}{}, found {}", name, range, most, found));
}

void check_entry(const entry& next, term previous_term,
                 std::optional<std::chrono::microseconds> previous_time, term latest) {
    expect_between("an entry with a term", previous_term.value, latest.value, next.term.value);
    const std::uint64_t earliest = previous_time ? static_cast<std::uint64_t>(previous_time->count()) : 0;
    expect_between("an entry with a time in microseconds", earliest,
                   previous_time ? std::min(earliest + entry_gap_max, group_time_max) : group_time_max,
                   static_cast<std::uint64_t>(next.time.count()));
    if (next.kind == entry_kind::configuration) {
        configuration::decode(next.data).validate();
    }
}

void check_point(const snapshot_point& point) {
    expect_between("a snapshot with an index", 0, number_max / 2, point.index.value);
    expect_between("a snapshot with a term", 0, number_max, point.term.value);
    expect_between("a snapshot with a time in microseconds", 0, group_time_max,
                   static_cast<std::uint64_t>(point.time.count()));
    // A new member knows no configuration until one arrives in its log.
    if (point.members != configuration()) {
        point.members.validate();
    }
}

void check_message(const message& received, term current) {
    expect_between("a term", 0, std::min(current.value + term_lead_max, number_max), received.term.value);
    if (const auto* const request = std::get_if<append_request>(&received.body)) {
        check_append(*request, received.term);
    } else if (const auto* const candidate = std::get_if<vote_request>(&received.body)) {
        expect_between("a candidate's term", 1, number_max, received.term.value);
        expect_between("a candidate's last term", 0, received.term.value - 1, candidate->last_term.value);
        expect_between("a candidate's last index", 0, number_max, candidate->last.value);
    } else if (const auto* const answer = std::get_if<read_reply>(&received.body)) {
        expect_between("a read index", 0, number_max, answer->index.value);
    } else if (const auto* const change = std::get_if<change_request>(&received.body)) {
        configuration::decode(change->wanted).validate();
    }
}

} // namespace phoenix::replication::raft
