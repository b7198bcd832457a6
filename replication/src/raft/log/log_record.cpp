#include "raft/log/log_record.hpp"

#include <phoenix/replication/error.hpp>

#include "base/number_max.hpp"
#include "raft/consensus/input_checks.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <string>
#include <system_error>

namespace phoenix::replication::raft {

namespace {

// The bits of the byte that follows the group id in a record.
constexpr std::uint8_t has_vote = 1;
constexpr std::uint8_t has_snapshot = 2;
constexpr std::uint8_t has_commit = 4;
constexpr std::uint8_t has_exact_commit = 8;

[[nodiscard]] log_record read_head(crdt::byte_reader& in) {
    log_record head{in.read_fixed64()};
    const std::uint8_t flags = in.read_byte();
    if ((flags & has_vote) != 0) {
        vote_record& vote = head.vote.emplace();
        vote.term = term(in.read_varint());
        vote.voted_for.node = node_id(in.read_varint());
        vote.voted_for.disk = in.read_fixed64();
    }
    if ((flags & has_snapshot) != 0) {
        head.snapshot = read_point(in);
    }
    if ((flags & has_commit) != 0) {
        head.committed = log_index(in.read_varint());
    }
    head.is_commit_exact = (flags & has_exact_commit) != 0;
    head.previous = log_index(in.read_varint());
    head.previous_term = term(in.read_varint());
    return head;
}

[[nodiscard]] entry read_entry(crdt::byte_reader& in) {
    entry made;
    made.term = term(in.read_varint());
    made.time = std::chrono::microseconds(in.read_varint());
    made.kind = static_cast<entry_kind>(in.read_byte());
    made.data = shared_bytes::copy_of(in.read_raw(in.read_count(1, "bytes")));
    return made;
}

/// Precondition: the index is not before the snapshot.
[[nodiscard]] bool has_entry(const saved_state& log, log_index index, term in) noexcept {
    const std::uint64_t position = index.value - log.snapshot.index.value;
    return position == 0 ? log.snapshot.term == in
                         : position <= log.entries.size() && log.entries[position - 1].term == in;
}

void take_checkpoint(saved_state& log, const log_record& head) {
    // Without these checks, a lost file would look like a shorter log, and the member would vote as if it had never
    // acknowledged the missing entries.
    if (head.snapshot->index > log.snapshot.index) {
        throw_error(errc::unreadable_data, fmt::format("the file snapshot-{:016x}, at entry {}, is missing",
                                                       head.group, head.snapshot->index.value));
    }
    if (head.previous > log.snapshot.index && !has_entry(log, head.previous, head.previous_term)) {
        throw_error(errc::unreadable_data, fmt::format("the files entries-{:016x}-* end before entry {}",
                                                       head.group, head.previous.value));
    }
    if (log.snapshot.index == log_index()) {
        log.snapshot = *head.snapshot; // the bootstrap members, which no snapshot file contains
    }
}

void check_saved(const saved_state& log) {
    expect_between("a term", 0, number_max, log.vote.term.value);
    term previous_term = log.snapshot.term;
    std::chrono::microseconds previous_time = log.snapshot.time;
    for (const entry& each : log.entries) {
        check_entry(each, previous_term, previous_time, std::max(log.vote.term, log.snapshot.term));
        previous_term = each.term;
        previous_time = each.time;
    }
}

} // namespace

crdt::byte_writer log_record::begin() const {
    crdt::byte_writer out;
    out.write_fixed64(group);
    out.write_byte(static_cast<std::uint8_t>((vote ? has_vote : 0) | (snapshot ? has_snapshot : 0) |
                                             (committed != log_index() ? has_commit : 0) |
                                             (is_commit_exact ? has_exact_commit : 0)));
    if (vote) {
        out.write_varint(vote->term.value);
        out.write_varint(vote->voted_for.node);
        out.write_fixed64(vote->voted_for.disk);
    }
    if (snapshot) {
        write_point(out, *snapshot);
    }
    if (committed != log_index()) {
        out.write_varint(committed.value);
    }
    out.write_varint(previous.value);
    out.write_varint(previous_term.value);
    return out;
}

std::vector<std::byte> log_record::encode(const entry_log& log, index_range entries) const {
    const log_index before = entries.first.previous();
    crdt::byte_writer out =
        log_record{group, vote, snapshot, before, *log.term_at(before), committed, is_commit_exact}.begin();
    for (log_index at = entries.first; at <= entries.last; at = at.next()) {
        write_entry(out, log.at(at));
    }
    return out.take();
}

void write_entry(crdt::byte_writer& out, const entry& from) {
    out.write_varint(from.term.value);
    out.write_varint(static_cast<std::uint64_t>(from.time.count()));
    out.write_byte(static_cast<std::uint8_t>(from.kind));
    out.write_varint(from.data.size());
    out.write_raw(from.data.bytes());
}

void write_point(crdt::byte_writer& out, const snapshot_point& from) {
    out.write_varint(from.index.value);
    out.write_varint(from.term.value);
    out.write_varint(static_cast<std::uint64_t>(from.time.count()));
    from.members.write(out);
}

snapshot_point read_point(crdt::byte_reader& in) {
    snapshot_point made;
    made.index = log_index(in.read_varint());
    made.term = term(in.read_varint());
    made.time = std::chrono::microseconds(in.read_varint());
    made.members = configuration::read(in);
    try {
        check_point(made);
    } catch (const std::system_error& e) {
        throw_error(errc::unreadable_data, std::string("reading a snapshot of a Raft group: ") + e.what());
    }
    return made;
}

void log_replay::take(std::span<const std::byte> payload) {
    crdt::byte_reader in(payload);
    const log_record head = read_head(in);
    saved_state& log = groups_[head.group];
    if (discarded_.contains(head.group)) {
        return;
    }
    log.vote = head.vote.value_or(log.vote);
    log.committed = std::max(log.committed, head.committed);
    log.is_commit_exact = head.is_commit_exact;
    if (head.snapshot) {
        take_checkpoint(log, head);
    }
    term before = head.previous_term;
    for (log_index previous = head.previous; in.remaining() > 0; previous = previous.next()) {
        entry next = read_entry(in);
        const term previous_term = std::exchange(before, next.term);
        if (previous < log.snapshot.index) {
            continue;
        }
        if (!has_entry(log, previous, previous_term)) {
            return; // these entries belong to a diverged log, which the snapshot has replaced
        }
        // The journal is never truncated, so a conflict stands for the truncation. An equal entry must change nothing:
        // segments and checkpoints repeat entries, and would cut off those that follow.
        if (!has_entry(log, previous.next(), next.term)) {
            log.entries.resize(previous.value - log.snapshot.index.value);
            log.entries.push_back(std::move(next));
        }
    }
}

std::map<std::uint64_t, saved_state> log_replay::finish() {
    for (const auto& [group, log] : groups_) {
        try {
            check_saved(log);
        } catch (const std::system_error& e) {
            throw_error(errc::unreadable_data,
                        fmt::format("reading the log of Raft group {}: {}", group, e.what()));
        }
    }
    return std::move(groups_);
}

} // namespace phoenix::replication::raft
