#include "agents/exchange/conflict_server.hpp"

#include <phoenix/net/deadline.hpp>

#include "transport/rpc_service.hpp"

#include <algorithm>
#include <utility>

namespace phoenix::replication::agents {

namespace {

/// Does not split a character of UTF-8.
[[nodiscard]] std::string shortened_text(std::string_view text) {
    constexpr std::string_view ellipsis = "...";
    if (text.size() <= conflict_server::text_bytes_max) {
        return std::string(text);
    }
    std::size_t kept = conflict_server::text_bytes_max - ellipsis.size();
    for (int left = 3; left > 0 && (static_cast<unsigned char>(text[kept]) & 0xc0U) == 0x80; --left) {
        --kept;
    }
    return std::string(text.substr(0, kept)).append(ellipsis);
}

/// The names of the field and the agent stay complete, because a decision must repeat them.
[[nodiscard]] codec::listed_conflict to_listed(const field_conflict& conflict) {
    codec::listed_conflict made{conflict.field, conflict.agent, conflict.ticket,
                                shortened_text(conflict.reason)};
    for (const field_conflict::write& each : conflict.writes) {
        made.writes.push_back(
            {each.node, {each.time.wall_us, each.time.logical}, shortened_text(each.value)});
    }
    return made;
}

[[nodiscard]] codec::conflict_reply reply_with_list(std::span<const field_conflict> all,
                                                    std::size_t bytes_max) {
    codec::conflict_reply reply;
    std::size_t bytes = codec::conflict_reply::overhead_bytes;
    for (const field_conflict& each : all) {
        codec::listed_conflict listed = to_listed(each);
        if (bytes + listed.bytes() <= bytes_max) {
            bytes += listed.bytes();
            reply.conflicts.push_back(std::move(listed));
        } else if (!reply.conflicts.empty()) {
            break;
        }
        // A conflict that does not even fit alone is skipped, so that it cannot hide the others.
    }
    reply.omitted = all.size() - reply.conflicts.size();
    return reply;
}

} // namespace

void conflict_server::serve(rpc& calls) {
    calls_ = calls.service().get();
    const auto accept = [this](const rpc_call& call, codec::conflict_request request) {
        const std::size_t bytes_max =
            std::min(list_bytes_max, calls_->limits_for(call.id.link).frame_bytes_max);
        calls_->spawn(call,
                      answer(call.id, std::move(request), bytes_max - codec::rpc_reply::overhead_bytes));
    };
    serving_ = calls_->serve<codec::conflict_request>(
        {.name = conflicts_method, .calls_max = 1, .callers = rpc_callers::admin_clients}, accept);
}

net::task<> conflict_server::answer(call_id call, codec::conflict_request request, std::size_t bytes_max) {
    const auto turn = co_await turn_.acquire();
    if (request.action == codec::conflict_action::list) {
        const std::vector<field_conflict> all =
            co_await net::with_deadline(source_.conflicts(), request_timeout);
        calls_->reply(call, reply_with_list(all, bytes_max));
    } else {
        const result<> decided = co_await net::with_deadline(
            source_.resolve(request.field, request.agent, request.ticket, request.write), request_timeout);
        calls_->reply(call, codec::conflict_reply{},
                      {decided.outcome, decided.error, shortened_text(decided.reason)});
    }
}

} // namespace phoenix::replication::agents
