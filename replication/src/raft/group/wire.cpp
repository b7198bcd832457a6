#include "raft/group/wire.hpp"

#include <phoenix/replication/error.hpp>
#include <phoenix/replication/raft/group.hpp>

#include "raft/consensus/input_checks.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <utility>
#include <variant>

namespace phoenix::replication::raft {

namespace {

using codec::raft_kind;
using codec::raft_step;

// Bits of raft_step::flags.
constexpr std::uint8_t is_last = 1;
constexpr std::uint8_t is_refused = 1;
constexpr std::uint8_t is_unfit = 2;
constexpr std::uint8_t is_pre_vote = 1;
constexpr std::uint8_t is_transfer = 2;
constexpr std::uint8_t is_granted = 2;
/// The position of append_request::timeout_bits.
constexpr int timeout_shift = 3;

[[nodiscard]] std::uint8_t flag(bool is_set, std::uint8_t bit) noexcept {
    return is_set ? bit : std::uint8_t{0};
}

/// Copies the fields of a message into a step.
struct step_writer {
    raft_step& to;
    std::vector<codec::raft_entry>& entries;

    void add(const entry& from) {
        entries.push_back({from.term.value, static_cast<std::uint64_t>(from.time.count()),
                           static_cast<std::uint32_t>(from.kind), from.data.bytes()});
        ++to.entries;
    }

    void operator()(const append_request& from) {
        to.kind = raft_kind::append_request;
        to.session = from.session;
        to.round = from.round;
        to.index = from.previous.value;
        to.index_term = from.previous_term.value;
        to.fingerprint = from.fingerprint;
        to.committed = from.committed.value;
        to.flags =
            static_cast<std::uint8_t>(flag(from.is_last, is_last) | from.timeout_bits << timeout_shift);
        for (const entry& each : from.entries) {
            add(each);
        }
    }

    void operator()(const append_reply& from) {
        to.kind = raft_kind::append_reply;
        to.session = from.session;
        to.round = from.round;
        to.index = from.index.value;
        to.index_term = from.hint_term.value;
        to.committed = from.hint.value;
        to.flags = flag(from.is_refused, is_refused) | flag(from.is_unfit, is_unfit);
    }

    void operator()(const vote_request& from) {
        to.kind = raft_kind::vote_request;
        to.index = from.last.value;
        to.index_term = from.last_term.value;
        to.flags = flag(from.is_pre_vote, is_pre_vote) | flag(from.is_transfer, is_transfer);
    }

    void operator()(const vote_reply& from) {
        to.kind = raft_kind::vote_reply;
        to.flags = flag(from.is_pre_vote, is_pre_vote) | flag(from.is_granted, is_granted);
    }

    void operator()(const campaign_request& from) {
        to.kind = raft_kind::campaign_request;
        to.flags = static_cast<std::uint8_t>(from.cause);
    }

    void operator()(const transfer_request& from) {
        to.kind = raft_kind::transfer_request;
        to.session = from.node;
    }

    void operator()(const change_request& from) {
        to.kind = raft_kind::change_request;
        to.session = from.id;
        to.committed = from.base.value;
        add({{}, {}, entry_kind::configuration, from.wanted});
    }

    void operator()(const proposal& from) {
        to.kind = raft_kind::proposal;
        to.session = from.id;
        add({{}, {}, from.kind, from.data});
    }

    void operator()(const proposal_refused& from) {
        to.kind = raft_kind::proposal_refused;
        to.session = from.id;
        to.flags = static_cast<std::uint8_t>(from.why);
    }

    void operator()(const read_request& from) {
        to.kind = raft_kind::read_request;
        to.session = from.id;
    }

    void operator()(const read_reply& from) {
        to.kind = raft_kind::read_reply;
        to.session = from.id;
        to.index = from.index.value;
        to.flags = static_cast<std::uint8_t>(from.why);
    }
};

void expect_one(const std::vector<entry>& entries, bool is_suitable) {
    if (!is_suitable) {
        throw_error(
            errc::protocol_violation,
            fmt::format("a request to a Raft leader: expected one entry of a suitable kind, found {} entries",
                        entries.size()));
    }
}

} // namespace

void add_step(codec::raft_steps& to, std::uint64_t group, std::uint64_t cluster_id, const message& from) {
    raft_step& made = to.steps.emplace_back();
    made.group = group;
    made.cluster_id = cluster_id;
    made.from_disk = from.from.disk;
    made.to_disk = from.to.disk;
    made.term = from.term.value;
    std::visit(step_writer{made, to.entries}, from.body);
}

std::size_t bytes_of(const message& from) noexcept {
    std::size_t bytes = sizeof(raft_step);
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

std::vector<entry> step_reader::take_entries(std::uint32_t count) {
    const std::span<const codec::raft_entry> own = std::span(all_.entries).subspan(entry_, count);
    entry_ += count;
    std::size_t bytes = 0;
    for (const codec::raft_entry& each : own) {
        bytes += each.data.size();
    }
    const auto copy = bytes > 0 ? std::make_shared_for_overwrite<std::byte[]>(bytes) : nullptr;
    std::byte* end = copy.get();
    std::vector<entry> taken;
    taken.reserve(count);
    for (const codec::raft_entry& from : own) {
        const std::span<const std::byte> data(end, from.data.size());
        // Not ranges::copy, which copies single bytes in g++ 12.
        end = std::copy(from.data.begin(), from.data.end(), end);
        if (from.kind > 0xFF) {
            throw_error(errc::protocol_violation,
                        fmt::format("a Raft entry: expected a kind of at most 255, found {}", from.kind));
        }
        taken.push_back({term(from.term), std::chrono::microseconds(from.time),
                         static_cast<entry_kind>(from.kind),
                         data.empty() ? shared_bytes() : shared_bytes(copy, data)});
    }
    return taken;
}

message step_reader::next(node_id sender, node_id receiver) {
    const raft_step& from = all_.steps[step_++];
    if (from.kind != raft_kind::append_request && from.kind != raft_kind::proposal &&
        from.kind != raft_kind::change_request) {
        expect_between("an entry count", 0, 0, from.entries);
    }
    std::vector<entry> entries = take_entries(from.entries);
    message made{{sender, from.from_disk}, {receiver, from.to_disk}, term(from.term), campaign_request()};
    const auto why = static_cast<refusal>(from.flags);
    const auto has = [&](std::uint8_t bit) {
        return (from.flags & bit) != 0;
    };
    switch (from.kind) {
    case raft_kind::append_request:
        made.body = append_request{.session = from.session,
                                   .round = from.round,
                                   .previous = log_index(from.index),
                                   .previous_term = term(from.index_term),
                                   .committed = log_index(from.committed),
                                   .entries = std::move(entries),
                                   .is_last = has(is_last),
                                   .fingerprint = from.fingerprint,
                                   .timeout_bits = static_cast<std::uint8_t>(from.flags >> timeout_shift)};
        break;
    case raft_kind::append_reply:
        made.body = append_reply{.session = from.session,
                                 .round = from.round,
                                 .is_refused = has(is_refused),
                                 .index = log_index(from.index),
                                 .hint = log_index(from.committed),
                                 .hint_term = term(from.index_term),
                                 .is_unfit = has(is_unfit)};
        break;
    case raft_kind::vote_request:
        made.body =
            vote_request{log_index(from.index), term(from.index_term), has(is_pre_vote), has(is_transfer)};
        break;
    case raft_kind::vote_reply:
        made.body = vote_reply{has(is_pre_vote), has(is_granted)};
        break;
    case raft_kind::campaign_request:
        made.body = campaign_request{static_cast<election_cause>(from.flags)};
        break;
    case raft_kind::transfer_request:
        made.body = transfer_request{node_id(from.session)};
        break;
    case raft_kind::change_request:
        expect_one(entries, entries.size() == 1 && entries.front().kind == entry_kind::configuration);
        made.body = change_request{from.session, log_index(from.committed), std::move(entries.front().data)};
        break;
    case raft_kind::proposal:
        expect_one(entries, entries.size() == 1 && entries.front().kind >= first_group_kind);
        made.body = proposal{from.session, entries.front().kind, std::move(entries.front().data)};
        break;
    case raft_kind::proposal_refused:
        made.body = proposal_refused{from.session, why};
        break;
    case raft_kind::read_request:
        made.body = read_request{from.session};
        break;
    case raft_kind::read_reply:
        made.body = read_reply{from.session, log_index(from.index), why};
        break;
    }
    return made;
}

} // namespace phoenix::replication::raft
