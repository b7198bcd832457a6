#include <phoenix/codec/detail/generated/rpc.hpp>
#include <phoenix/codec/detail/generated/state.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/inspection.hpp>

#include <fmt/format.h>

#include <system_error>

namespace phoenix::replication {

namespace {

void expect_fields(const result<>& answer, node_id node) {
    if (answer.error == errc::unknown_method) {
        throw_error(errc::refused, fmt::format("expected a node with fields, but node {} has none", node));
    }
}

[[nodiscard]] agents::field_conflict to_field_conflict(const codec::listed_conflict& listed) {
    agents::field_conflict made{listed.field, listed.agent, listed.ticket, listed.reason, {}};
    for (const codec::conflicting_write& each : listed.writes) {
        made.writes.push_back({node_id(each.node), {each.time.wall_us, each.time.logical}, each.value});
    }
    return made;
}

} // namespace

net::task<conflict_list> conflict_client::list() {
    const codec::rpc_body request = codec::encode(codec::conflict_request{}, admin_.limits());
    const result<codec::rpc_body> answer = co_await admin_.call(agents::conflicts_method, request);
    expect_fields(answer, admin_.node().node);
    if (!answer) {
        throw_error(errc::unavailable,
                    fmt::format("node {} cannot list its conflicts: {}", admin_.node().node, answer.reason));
    }
    const auto reply = codec::decode<codec::conflict_reply>(answer.value, admin_.limits());
    conflict_list found;
    for (const codec::listed_conflict& each : reply.conflicts) {
        found.conflicts.push_back(to_field_conflict(each));
    }
    found.omitted = reply.omitted;
    co_return found;
}

net::task<result<>> conflict_client::resolve(std::string field, std::string agent, std::uint64_t ticket,
                                             std::uint32_t write) {
    const codec::conflict_request decision{codec::conflict_action::resolve, std::move(field),
                                           std::move(agent), ticket, write};
    const codec::rpc_body request = codec::encode(decision, admin_.limits());
    result<codec::rpc_body> answer;
    try {
        answer = co_await admin_.call(agents::conflicts_method, request);
    } catch (const std::system_error& e) {
        rethrow_if_canceled(e);
        co_return result<>::unknown(e.code(), std::string("the node did not answer: ") + e.what());
    }
    expect_fields(answer, admin_.node().node);
    co_return result<>(answer);
}

} // namespace phoenix::replication
