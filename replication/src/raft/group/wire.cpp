#include "raft/group/wire.hpp"

#include <phoenix/codec/detail/generated/message_list.hpp>
#include <phoenix/replication/raft/group.hpp>

#include "raft/consensus/input_checks.hpp"

#include <algorithm>
#include <memory>
#include <tuple>
#include <variant>

namespace phoenix::replication::raft {

namespace {

using codec::raft_kind;

/// Appends a message to the list for its kind, and returns that kind.
struct step_writer {
    codec::raft_steps& to;

    raft_kind operator()(const append_request& from) const {
        codec::append_entries& made = to.appends.emplace_back();
        made = {.session = from.session,
                .round = from.round,
                .prev_log_index = from.previous.value,
                .prev_log_term = from.previous_term.value,
                .leader_commit = from.committed.value,
                .prev_log_fingerprint = from.fingerprint,
                .timeout_bits = from.timeout_bits,
                .is_last = from.is_last};
        made.entries.reserve(from.entries.size());
        for (const entry& each : from.entries) {
            made.entries.push_back({each.term.value, static_cast<std::uint64_t>(each.time.count()),
                                    static_cast<std::uint8_t>(each.kind), each.data.bytes()});
        }
        return raft_kind::append_entries;
    }

    raft_kind operator()(const append_reply& from) const {
        if (from.is_refused) {
            to.append_refusals.push_back({from.session, from.round, from.index.value, from.hint.value,
                                          from.hint_term.value, from.is_unfit});
            return raft_kind::append_entries_refusal;
        }
        to.append_replies.push_back({from.session, from.round, from.index.value, from.is_unfit});
        return raft_kind::append_entries_reply;
    }

    raft_kind operator()(const vote_request& from) const {
        to.vote_requests.push_back(
            {from.last.value, from.last_term.value, from.is_pre_vote, from.is_transfer});
        return raft_kind::request_vote;
    }

    raft_kind operator()(const vote_reply& from) const {
        to.vote_replies.push_back({from.is_pre_vote, from.is_granted});
        return raft_kind::request_vote_reply;
    }

    raft_kind operator()(const campaign_request& from) const {
        to.timeouts.push_back({static_cast<std::uint8_t>(from.cause)});
        return raft_kind::timeout_now;
    }

    raft_kind operator()(const transfer_request& from) const {
        to.transfers.push_back({from.node});
        return raft_kind::transfer_leadership;
    }

    raft_kind operator()(const change_request& from) const {
        to.changes.push_back({from.id, from.base.value, from.wanted.bytes()});
        return raft_kind::change_members;
    }

    raft_kind operator()(const proposal& from) const {
        to.proposals.push_back({from.id, static_cast<std::uint8_t>(from.kind), from.data.bytes()});
        return raft_kind::propose;
    }

    raft_kind operator()(const proposal_refused& from) const {
        to.proposal_refusals.push_back({from.id, static_cast<std::uint8_t>(from.why)});
        return raft_kind::propose_refusal;
    }

    raft_kind operator()(const read_request& from) const {
        to.reads.push_back({from.id});
        return raft_kind::read_index;
    }

    raft_kind operator()(const read_reply& from) const {
        to.read_replies.push_back({from.id, from.index.value, static_cast<std::uint8_t>(from.why)});
        return raft_kind::read_index_reply;
    }
};

[[nodiscard]] std::vector<entry> copy_entries(std::span<const codec::raft_entry> all) {
    std::size_t bytes = 0;
    for (const codec::raft_entry& each : all) {
        bytes += each.data.size();
    }
    const auto copy = bytes > 0 ? std::make_shared_for_overwrite<std::byte[]>(bytes) : nullptr;
    std::byte* end = copy.get();
    std::vector<entry> entries;
    entries.reserve(all.size());
    for (const codec::raft_entry& from : all) {
        const std::span<const std::byte> data(end, from.data.size());
        end = std::ranges::copy(from.data, end).out;
        entries.push_back({term(from.term), std::chrono::microseconds(from.time), entry_kind{from.kind},
                           data.empty() ? shared_bytes() : shared_bytes(copy, data)});
    }
    return entries;
}

[[nodiscard]] append_request to_request(const codec::append_entries& from) {
    return {.session = from.session,
            .round = from.round,
            .previous = log_index(from.prev_log_index),
            .previous_term = term(from.prev_log_term),
            .committed = log_index(from.leader_commit),
            .entries = copy_entries(from.entries),
            .is_last = from.is_last,
            .fingerprint = from.prev_log_fingerprint,
            .timeout_bits = from.timeout_bits};
}

} // namespace

void add_step(codec::raft_steps& to, std::uint64_t group, std::uint64_t cluster_id, const message& from) {
    to.steps.push_back({.group = group,
                        .from_disk = from.from.disk,
                        .to_disk = from.to.disk,
                        .term = from.term.value,
                        .cluster_id = cluster_id,
                        .kind = std::visit(step_writer{to}, from.body)});
}

void clear_steps(codec::raft_steps& all) noexcept {
    std::apply([](auto&... lists) { (lists.clear(), ...); }, members_of(all));
}

std::size_t bytes_of(const message& from) noexcept {
    std::size_t bytes = step_bytes;
    if (const auto* const request = std::get_if<append_request>(&from.body)) {
        for (const entry& each : request->entries) {
            bytes += each.cost();
        }
    } else if (const auto* const offered = std::get_if<proposal>(&from.body)) {
        bytes += sizeof(entry) + offered->data.size();
    } else if (const auto* const asked = std::get_if<change_request>(&from.body)) {
        bytes += sizeof(entry) + asked->wanted.size();
    }
    return bytes;
}

message step_reader::next(node_id sender, node_id receiver) {
    const codec::raft_step& from = all_.steps[step_++];
    return {{sender, from.from_disk}, {receiver, from.to_disk}, term(from.term), next_body(from.kind)};
}

decltype(message::body) step_reader::next_body(raft_kind kind) {
    const std::size_t index = taken_[static_cast<std::size_t>(kind)]++;
    switch (kind) {
    case raft_kind::append_entries:
        return to_request(all_.appends[index]);
    case raft_kind::append_entries_reply: {
        const auto& from = all_.append_replies[index];
        return append_reply{from.session, from.round, false,        log_index(from.match_index),
                            {},           {},         from.is_unfit};
    }
    case raft_kind::append_entries_refusal: {
        const auto& from = all_.append_refusals[index];
        return append_reply{from.session,
                            from.round,
                            true,
                            log_index(from.prev_log_index),
                            log_index(from.hint_index),
                            term(from.hint_term),
                            from.is_unfit};
    }
    case raft_kind::request_vote: {
        const auto& from = all_.vote_requests[index];
        return vote_request{log_index(from.last_log_index), term(from.last_log_term), from.is_pre_vote,
                            from.is_transfer};
    }
    case raft_kind::request_vote_reply: {
        const auto& from = all_.vote_replies[index];
        return vote_reply{from.is_pre_vote, from.vote_granted};
    }
    case raft_kind::change_members: {
        const auto& from = all_.changes[index];
        return change_request{from.id, log_index(from.base_index), shared_bytes::copy_of(from.configuration)};
    }
    case raft_kind::propose_refusal: {
        const auto& from = all_.proposal_refusals[index];
        return proposal_refused{from.id, refusal{from.reason}};
    }
    case raft_kind::read_index_reply: {
        const auto& from = all_.read_replies[index];
        return read_reply{from.id, log_index(from.index), refusal{from.reason}};
    }
    case raft_kind::propose: {
        const auto& from = all_.proposals[index];
        expect_between("the kind of a proposal", static_cast<std::uint8_t>(first_group_kind), 0xFF,
                       from.kind);
        return proposal{from.id, entry_kind{from.kind}, shared_bytes::copy_of(from.data)};
    }
    case raft_kind::timeout_now:
        return campaign_request{static_cast<election_cause>(all_.timeouts[index].cause)};
    case raft_kind::transfer_leadership:
        return transfer_request{node_id(all_.transfers[index].target)};
    case raft_kind::read_index:
        break;
    }
    return read_request{all_.reads[index].id};
}

} // namespace phoenix::replication::raft
