#include <peer/consensus/raft_keys.hpp>

#include <stdexcept>
#include <tuple>

namespace resp {

namespace {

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
        run_raft({keys, request, wanted.since_1970, reply});
    }
}

} // namespace

void raft_keys::validate(std::span<const std::byte> data) const {
    std::ignore = raft_request::decode(data);
}

std::vector<std::byte> raft_keys::apply(const raft::command& next) {
    begin_entry(next.index);
    // Limit the reply's size: every peer computes the reply, and keeps it until the proposing peer has received it.
    reply_writer reply(2, 2 * raft_value_bytes_max);
    try {
        const raft_request wanted = raft_request::decode(next.data);
        reply.set_protocol(wanted.protocol);
        run_request(*this, wanted, reply);
    } catch (const crdt::decode_error&) {
        reply.error("ERR the entry in the Raft log is not a valid request");
    }
    const std::span<const std::byte> bytes = std::as_bytes(std::span(reply.bytes()));
    return {bytes.begin(), bytes.end()};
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
