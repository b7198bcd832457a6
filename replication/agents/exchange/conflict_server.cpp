#include <phoenix/replication/agents/exchange/conflict_server.hpp>

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/replication/cluster/member_list.hpp>
#include <phoenix/replication/core/error.hpp>

#include <array>
#include <exception>
#include <system_error>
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

[[nodiscard]] codec::conflict_reply reply_with_result(const result<>& result) {
    const auto reply = [&](codec::conflict_outcome outcome) {
        return codec::conflict_reply{outcome, shortened_text(result.reason)};
    };
    switch (result.outcome) {
    case outcome::ok:
        return reply(codec::conflict_outcome::done);
    case outcome::unconfirmed:
        return reply(codec::conflict_outcome::unconfirmed);
    case outcome::rejected:
        return reply(codec::conflict_outcome::rejected);
    case outcome::unknown:
        break;
    }
    return reply(codec::conflict_outcome::unknown);
}

} // namespace

net::task<> conflict_server::run() {
    for (;;) {
        while (queue_.empty()) {
            has_requests_.reset();
            co_await has_requests_.wait();
        }
        const link_id link = queue_.front();
        queue_.pop_front();
        const visit asking = visits_.at(link);
        const codec::conflict_reply reply = co_await answer(asking.request.value(), asking.bytes_max);
        if (visits_.contains(link)) {
            replies_.push_back({link, codec::encode(reply)});
            request_tick();
        }
    }
}

net::task<codec::conflict_reply> conflict_server::answer(codec::conflict_request request,
                                                         std::uint32_t bytes_max) {
    const bool only_reads = request.action == codec::conflict_action::list;
    std::string failure;
    try {
        if (only_reads) {
            const std::vector<field_conflict> all =
                co_await net::with_deadline(source_.conflicts(), request_timeout);
            co_return reply_with_list(all, bytes_max);
        }
        const result<> result = co_await net::with_deadline(
            source_.resolve(request.field, request.agent, request.ticket, request.write), request_timeout);
        co_return reply_with_result(result);
    } catch (const std::system_error& e) {
        if (net::is_canceled(e.code())) {
            throw;
        }
        failure = e.what();
    } catch (const std::exception& e) {
        failure = e.what();
    }
    co_return reply_with_result(
        {only_reads ? outcome::rejected : outcome::unknown, errc::interrupted, failure});
}

std::span<const codec::frame_kind> conflict_server::kinds() const noexcept {
    static constexpr std::array all{codec::frame_kind::conflict_request};
    return all;
}

void conflict_server::link_up(net::monotonic_time /*now*/, link_id link, const link_peer& peer) {
    if (peer.is_admin_client()) {
        const codec::limits own{.frame_bytes_max = list_bytes_max};
        visits_.emplace(link, visit{lowered(own, peer.capabilities).frame_bytes_max});
    }
}

void conflict_server::link_down(net::monotonic_time /*now*/, link_id link) noexcept {
    visits_.erase(link);
    std::erase(queue_, link);
    std::erase_if(replies_, [link](const protocol_output::outgoing& each) { return each.link == link; });
}

void conflict_server::receive(net::monotonic_time /*now*/, link_id link, const codec::received_frame& frame) {
    const auto found = visits_.find(link);
    if (found == visits_.end()) {
        throw_error(errc::protocol_violation,
                    "expected a conflict_request only from a visitor, found a node");
    }
    if (found->second.request) {
        throw_error(errc::protocol_violation,
                    "expected a visitor to wait for a reply before its next request");
    }
    found->second.request = codec::decode<codec::conflict_request>(frame, {});
    queue_.push_back(link);
    has_requests_.set();
}

void conflict_server::tick(net::monotonic_time /*now*/, protocol_output& out) {
    for (protocol_output::outgoing& each : std::exchange(replies_, {})) {
        visits_.at(each.link).request.reset();
        out.send(each.link, std::move(each.frame));
    }
}

} // namespace phoenix::replication::agents
