#include <phoenix/replication/agents/conflict_client.hpp>

#include <phoenix/codec/session_messages.hpp>
#include <phoenix/codec/state_messages.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/replication/core/error.hpp>

#include <fmt/format.h>

#include <system_error>

namespace phoenix::replication {

namespace {

[[nodiscard]] net::task<codec::conflict_reply> ask_about_conflicts(admin_client* via, codec::frame request) {
    const codec::frame reply = co_await via->ask(request, codec::frame_kind::conflict_reply);
    co_return codec::decode<codec::conflict_reply>(reply.payload(), via->limits());
}

[[nodiscard]] agents::field_conflict to_field_conflict(const codec::listed_conflict& listed) {
    agents::field_conflict made{listed.field, listed.agent, listed.ticket, listed.reason, {}};
    for (const codec::conflicting_write& each : listed.writes) {
        made.writes.push_back({each.node, {each.time.wall_us, each.time.logical}, each.value});
    }
    return made;
}

[[nodiscard]] result<> result_of(const codec::conflict_reply& reply) {
    switch (reply.outcome) {
    case codec::conflict_outcome::done:
        return {};
    case codec::conflict_outcome::unconfirmed:
        return result<>::unconfirmed(errc::level_not_met, reply.reason);
    case codec::conflict_outcome::rejected:
        return result<>::rejected(errc::invalid_request, reply.reason);
    case codec::conflict_outcome::unknown:
        break;
    }
    return result<>::unknown(errc::unavailable, reply.reason);
}

} // namespace

net::task<> conflict_client::connect(net::endpoint where) {
    co_await visitor_.connect(where);
    if ((visitor_.features() & codec::feature::conflicts) == 0) {
        throw_error(errc::refused,
                    fmt::format("expected a node with fields, but node {} has none", visitor_.node().node));
    }
}

net::task<conflict_list> conflict_client::list() {
    const codec::frame request = codec::encode(codec::conflict_request{}, visitor_.limits());
    const codec::conflict_reply reply = co_await ask_about_conflicts(&visitor_, request);
    if (reply.outcome != codec::conflict_outcome::done) {
        throw_error(errc::unavailable,
                    fmt::format("node {} cannot list its conflicts: {}", visitor_.node().node, reply.reason));
    }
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
    const codec::frame request = codec::encode(decision, visitor_.limits());
    try {
        const codec::conflict_reply reply = co_await ask_about_conflicts(&visitor_, request);
        co_return result_of(reply);
    } catch (const std::system_error& e) {
        if (net::is_canceled(e.code())) {
            throw;
        }
        co_return result<>::unknown(e.code(), std::string("the node did not answer: ") + e.what());
    }
}

} // namespace phoenix::replication
