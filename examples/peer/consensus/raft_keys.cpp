#include <peer/consensus/raft_keys.hpp>

#include <phoenix/replication/unstable.hpp>

#include <peer/protocol/scope_guard.hpp>

#include <algorithm>
#include <stdexcept>
#include <tuple>

namespace resp {

namespace {

constexpr std::string_view raise_command_name = "PHOENIX.RAISE";

/// Returns the argument of raft_keys::raise_request(); nothing for other requests.
[[nodiscard]] std::optional<std::uint64_t> revision_floor_of(const raft_request& wanted) {
    if (wanted.is_block || wanted.commands.size() != 1 || wanted.commands[0].size() != 2 ||
        wanted.commands[0][0] != raise_command_name) {
        return std::nullopt;
    }
    const std::int64_t floor = parse_integer(wanted.commands[0][1]).value_or(0);
    return static_cast<std::uint64_t>(std::max<std::int64_t>(floor, 0));
}

void dispatch(raft_call& c) {
    if (is_revision_request(c.arguments)) {
        c.reply.integer(static_cast<std::int64_t>(c.keys().revision(c[2]).value));
        return;
    }
    // Validates the request again, since a bad entry in the Raft log would stop all peers, even after restarts.
    const command* const known = c.count() > 0 ? find_command(c[0]) : nullptr;
    if (known == nullptr || known->raft_handler == nullptr || !known->accepts(c.count())) {
        refuse("ERR this request is not supported for consensus keys");
    }
    known->raft_handler(c);
}

void run_request(raft_keys& keys, const raft_request& wanted, reply_writer& reply) {
    for (const auto& [key, seen] : wanted.watched) {
        if (keys.version(key) != seen) {
            reply.null_array();
            return;
        }
    }
    if (wanted.is_block) {
        reply.array(wanted.commands.size());
    }
    for (const std::vector<std::string>& each : wanted.commands) {
        const std::vector<std::string_view> request(each.begin(), each.end());
        run_raft({keys, request, reply});
    }
}

} // namespace

void raft_keys::validate(std::span<const std::byte> data) const {
    if (!raft_part::decode(data)) {
        std::ignore = raft_request::decode(data);
    }
}

std::vector<std::byte> raft_keys::apply(const raft::command& next) {
    begin_entry(revision_at(next.index));
    uploads_.remove_abandoned(next.time);
    std::string reply;
    try {
        const std::optional<raft_part> part = raft_part::decode(next.data);
        reply = part ? apply_part(*part, next.time) : apply_request(raft_request::decode(next.data));
    } catch (const crdt::decode_error&) {
        reply = "-ERR the entry in the Raft log is not a valid request\r\n";
    }
    const std::span<const std::byte> bytes = std::as_bytes(std::span(reply));
    return {bytes.begin(), bytes.end()};
}

std::string raft_keys::apply_part(const raft_part& part, std::chrono::microseconds group_time) {
    if (!part.is_last) {
        uploads_.add(part, group_time);
        return "+OK\r\n";
    }
    const std::optional<raft_request> whole = uploads_.assemble(part);
    uploads_.remove(part.upload);
    return whole
               ? apply_request(*whole)
               : "-TRYAGAIN the request was not applied: too many large requests arrive at the same time\r\n";
}

std::string raft_keys::apply_request(const raft_request& wanted) {
    if (wanted.scripts) {
        return "-ERR the request was not applied: the leader could not run its script\r\n";
    }
    advance_to(wanted.time);
    if (const std::optional<std::uint64_t> floor = revision_floor_of(wanted)) {
        revision_offset_ += *floor - std::min(*floor, last_entry().value);
        return "+OK\r\n";
    }
    if (!wanted.evaluation) {
        reply_writer reply(wanted.protocol, raft_reply_bytes_max);
        run_request(*this, wanted, reply);
        return reply.bytes();
    }
    uploads_.remove(wanted.evaluation->upload);
    begin_entry(std::clamp(raft::log_index(wanted.evaluation->revision), raft::log_index(1), last_entry()));
    for (const std::vector<std::string>& each : wanted.commands) {
        // The writes have succeeded at the leader, so no limit on their replies may stop them here.
        reply_writer ignored;
        const std::vector<std::string_view> request(each.begin(), each.end());
        const command* const what = request.empty() ? nullptr : find_command(request[0]);
        if (what != nullptr && what->has(command_flag::write)) {
            run_raft({*this, request, ignored});
        }
    }
    return wanted.evaluation->reply;
}

void raft_keys::read(std::span<const std::string_view> request, std::chrono::microseconds now,
                     reply_writer& reply) {
    read_at_ = now;
    const scope_guard guard([this] { read_at_ = {}; });
    run_raft({*this, request, reply, now});
}

const raft_keys::record* raft_keys::lookup(std::string_view key) const {
    return unless_expired(records().find(key), read_at_);
}

raft_request raft_keys::raise_request(raft::log_index floor) {
    raft_request request;
    request.commands.push_back({std::string(raise_command_name), std::to_string(floor.value)});
    return request;
}

void raft_keys::snapshot(crdt::byte_writer& out) const {
    raft_keyspace::snapshot(out);
    // The snapshots of earlier releases end here.
    if (!uploads_.empty() || revision_offset_ != 0) {
        uploads_.write(out);
    }
    if (revision_offset_ != 0) {
        out.write_varint(revision_offset_);
    }
}

void raft_keys::restore(crdt::byte_reader& in) {
    raft_keyspace::restore(in);
    uploads_ = in.remaining() > 0 ? raft_uploads::read(in) : raft_uploads();
    revision_offset_ = in.remaining() > 0 ? in.read_varint() : 0;
}

void run_raft(raft_call c) {
    const std::size_t begin = c.reply.size();
    try {
        dispatch(c);
    } catch (const command_error& refused) {
        c.reply.cut_back(begin);
        c.reply.error(refused.what());
    } catch (const std::length_error& too_large) {
        c.reply.cut_back(begin);
        c.reply.error(std::string("ERR ") + too_large.what());
    }
}

} // namespace resp
