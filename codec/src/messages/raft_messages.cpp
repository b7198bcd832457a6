#include <phoenix/codec/detail/raft_messages.hpp>

#include "flat.hpp"

#include <fmt/format.h>

#include <algorithm>

#include <raft_generated.h>

namespace phoenix::codec {

using namespace detail;

namespace {

/// An entry on the wire.
struct flat_entry {
    std::uint64_t term;
    std::uint64_t time;
    /// The position in `raft_steps.data` at which the bytes of this entry end.
    std::uint32_t end;
    std::uint32_t kind;
};

void check_steps(const raft_steps& message) {
    if (message.steps.empty()) [[unlikely]] {
        refuse("raft_steps.steps", "at least one step", "none");
    }
    std::uint64_t entries = 0;
    for (const raft_step& each : message.steps) {
        entries += each.entries;
        if (each.kind < raft_kind::append_request || each.kind > raft_kind::change_request) [[unlikely]] {
            refuse("raft_steps.kind", "a kind from 1 to 11", static_cast<std::uint64_t>(each.kind));
        }
    }
    if (entries != message.entries.size()) [[unlikely]] {
        refuse("raft_steps.entries", fmt::format("{} entries, as the steps say", entries),
               message.entries.size());
    }
}

} // namespace

frame encode(const raft_hello& message, const limits& bounds) {
    message_builder out(raft_hello::kind, bounds, 0);
    return out.finish(wire::CreateRaftHello(out.flat(), message.disk, message.entry_kind_max, message.doubted,
                                            message.has_directory, message.is_leaving));
}

raft_hello raft_hello::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::RaftHello>(kind, payload, bounds);
    return {flat.disk(), flat.entry_kind_max(), flat.doubted(), flat.has_directory(), flat.is_leaving()};
}

frame encode(const raft_survey& message, const limits& bounds) {
    message_builder out(raft_survey::kind, bounds, 0);
    return out.finish(wire::CreateRaftSurvey(out.flat(), message.group, message.number, message.disk,
                                             message.cluster_id, message.initial_members, message.proposed,
                                             message.promised, message.is_answer, message.has_group,
                                             message.is_bootstrapping, message.has_damaged_files));
}

raft_survey raft_survey::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::RaftSurvey>(kind, payload, bounds);
    return {.group = flat.group(),
            .number = flat.number(),
            .disk = flat.disk(),
            .cluster_id = flat.cluster_id(),
            .initial_members = flat.initial_members(),
            .proposed = flat.proposed(),
            .promised = flat.promised(),
            .is_answer = flat.is_answer(),
            .has_group = flat.has_group(),
            .is_bootstrapping = flat.is_bootstrapping(),
            .has_damaged_files = flat.has_damaged_files()};
}

frame encode(const raft_steps& message, const limits& bounds, lane on) {
    check_steps(message);
    std::size_t bytes = 0;
    std::vector<flat_entry> entries;
    entries.reserve(message.entries.size());
    for (const raft_entry& each : message.entries) {
        bytes += each.data.size();
        require_at_most("raft_steps.data in bytes", bounds.frame_bytes_max, bytes);
        entries.push_back({each.term, each.time, static_cast<std::uint32_t>(bytes), each.kind});
    }
    message_builder out(raft_steps::kind, bounds,
                        sizeof(raft_step) * message.steps.size() + sizeof(flat_entry) * entries.size() +
                            bytes);
    out.set_lane(on);
    flatbuffers::Offset<flatbuffers::Vector<std::uint8_t>> data = 0;
    if (bytes > 0) {
        std::uint8_t* first = nullptr;
        data = out.flat().CreateUninitializedVector(bytes, &first);
        auto to = std::as_writable_bytes(std::span(first, bytes)).begin();
        for (const raft_entry& each : message.entries) {
            to = std::copy(each.data.begin(), each.data.end(), to);
        }
    }
    const auto flat_entries = out.rows<wire::RaftEntry>(entries);
    const auto steps = out.rows<wire::RaftStep>(message.steps);
    return out.finish(wire::CreateRaftSteps(out.flat(), steps, flat_entries, data));
}

raft_steps raft_steps::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::RaftSteps>(kind, payload, bounds);
    const auto steps = rows<raft_step>("raft_steps.steps", flat.steps());
    const auto entries = rows<flat_entry>("raft_steps.entries", flat.entries());
    const std::span<const std::byte> data = bytes(flat.data());
    raft_steps message{owned(steps), {}};
    message.entries.reserve(entries.size());
    std::uint32_t from = 0;
    for (const flat_entry& each : entries) {
        if (each.end < from || each.end > data.size()) [[unlikely]] {
            refuse("raft_steps.entries", fmt::format("ascending ends of at most {}", data.size()), each.end);
        }
        message.entries.push_back({each.term, each.time, each.kind, data.subspan(from, each.end - from)});
        from = each.end;
    }
    if (from != data.size()) [[unlikely]] {
        refuse("raft_steps.data", "data that ends with the last entry", data.size());
    }
    check_steps(message);
    return message;
}

frame encode(const raft_snapshot& message, const limits& bounds) {
    message_builder out(raft_snapshot::kind, bounds, message.data.size());
    return out.finish(wire::CreateRaftSnapshot(out.flat(), message.group, message.from_disk, message.to_disk,
                                               message.session, message.index, message.offset,
                                               out.column(message.data)));
}

raft_snapshot raft_snapshot::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::RaftSnapshot>(kind, payload, bounds);
    return {.group = flat.group(),
            .from_disk = flat.from_disk(),
            .to_disk = flat.to_disk(),
            .session = flat.session(),
            .index = flat.index(),
            .offset = flat.offset(),
            .data = owned(bytes(flat.data()))};
}

frame encode(const raft_snapshot_ack& message, const limits& bounds) {
    message_builder out(raft_snapshot_ack::kind, bounds, 0);
    return out.finish(wire::CreateRaftSnapshotAck(out.flat(), message.group, message.to_disk, message.session,
                                                  message.offset));
}

raft_snapshot_ack raft_snapshot_ack::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::RaftSnapshotAck>(kind, payload, bounds);
    return {flat.group(), flat.to_disk(), flat.session(), flat.offset()};
}

frame encode(const raft_relay& message, const limits& bounds, lane on) {
    message_builder out(raft_relay::kind, bounds, message.data.size());
    out.set_lane(on);
    return out.finish(wire::CreateRaftRelay(out.flat(), message.from, message.to,
                                            static_cast<std::uint8_t>(message.action), message.number,
                                            out.column(message.data)));
}

raft_relay raft_relay::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::RaftRelay>(kind, payload, bounds);
    const relay_action found{flat.action()};
    if (found < relay_action::probe || found > relay_action::close) [[unlikely]] {
        refuse("raft_relay.action", "an action from 1 to 5", std::uint64_t{flat.action()});
    }
    if (flat.from_node() == flat.to_node()) [[unlikely]] {
        refuse("raft_relay.to_node", "another node than the sender", flat.to_node());
    }
    return {flat.from_node(), flat.to_node(), found, flat.number(), bytes(flat.data())};
}

} // namespace phoenix::codec
