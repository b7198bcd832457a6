#include "transport/rpc_protocol.hpp"

#include <phoenix/net/error.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <iterator>
#include <new>

namespace phoenix::replication {

namespace {

static_assert(static_cast<int>(outcome::rejected) == static_cast<int>(codec::rpc_outcome::rejected) &&
              static_cast<int>(outcome::unknown) == static_cast<int>(codec::rpc_outcome::unknown));

/// The errors that a reply can name, by their numbers on the wire. The first one stands for all others.
[[nodiscard]] std::array<std::error_code, 14> rpc_errors() noexcept {
    return {errc::handler_failed,        errc::unknown_method, errc::refused,       errc::overloaded,
            errc::invalid_request,       errc::limit_exceeded, errc::unavailable,   errc::stopping,
            net::errc::timed_out,        errc::conflict,       errc::level_not_met, errc::not_ready,
            crdt::errc::unknown_members, errc::interrupted};
}

[[nodiscard]] codec::rpc_reply rpc_reply_of(std::uint64_t number, const result<>& status) {
    const auto errors = rpc_errors();
    const auto found = std::ranges::find(errors, status.error);
    return {number, static_cast<codec::rpc_outcome>(status.outcome),
            static_cast<std::uint8_t>(found != errors.end() ? found - errors.begin() : 0),
            status.reason.substr(0, codec::rpc_reply::reason_bytes_max)};
}

[[nodiscard]] result<> too_many_calls(std::string_view method, std::size_t calls_max) {
    return result<>::rejected(
        errc::overloaded,
        fmt::format("expected at most {} unanswered calls of '{}' on one link: wait for a reply", calls_max,
                    method));
}

/// Returns the kind of a peer, and its name in error messages.
[[nodiscard]] std::pair<rpc_callers, std::string_view> kind_of_caller(node_id node) noexcept {
    if (node == codec::client_node) {
        return {rpc_callers::clients, "clients"};
    }
    if (node == codec::admin_node) {
        return {rpc_callers::admin_clients, "admin clients"};
    }
    if (node == codec::applicant_node) {
        return {rpc_callers::applicants, "applicants"};
    }
    return {rpc_callers::members, "members"};
}

[[nodiscard]] std::string unsendable(std::string_view what, const std::system_error& error) {
    return fmt::format("the {} exceeds frames.frame_bytes_max or another limit of its link: {}", what,
                       error.what());
}

} // namespace

result<> status_of(const codec::rpc_reply& reply) {
    if (reply.outcome == codec::rpc_outcome::ok) {
        return {};
    }
    const auto errors = rpc_errors();
    return {static_cast<outcome>(reply.outcome), errors[reply.error < errors.size() ? reply.error : 0],
            reply.reason};
}

template <class Callback>
void rpc_protocol::call_table<Callback>::add(std::uint64_t number, entry call) {
    ++counts[call.method];
    calls.emplace(number, std::move(call));
}

template <class Callback>
auto rpc_protocol::call_table<Callback>::take(std::uint64_t number) -> std::optional<entry> {
    auto found = calls.extract(number);
    if (found.empty()) {
        return std::nullopt;
    }
    if (--counts.at(found.mapped().method) == 0) {
        counts.erase(found.mapped().method);
    }
    return std::move(found.mapped());
}

template <class Callback>
std::size_t rpc_protocol::call_table<Callback>::count(std::string_view method) const {
    const auto found = counts.find(method);
    return found != counts.end() ? found->second : 0;
}

rpc_protocol::rpc_protocol(node_id self, const codec::limits& frames) : frames_(frames) {
    // A body that stays on this node need only fit into a FlatBuffer.
    local_frames_.frame_bytes_max = 2'000'000'000;
    links_.emplace(own_link, link_state{{self, 0}});
}

// --- The caller.

std::size_t rpc_protocol::open_calls(link_id link, const wire_method& method) const {
    return links_.at(link).sent.count(method.name);
}

bool rpc_protocol::has_room(link_id link, const wire_method& method) const {
    return link == own_link || open_calls(link, method) < method.calls_max;
}

call_id rpc_protocol::send_request(link_id link, const wire_method& method, const encoder& body,
                                   net::nanoseconds timeout, reply_handler callback) {
    const call_id id{link, ++last_number_};
    if (!has_room(link, method)) {
        callback(too_many_calls(method.name, method.calls_max), {});
        return id;
    }
    link_state& to = links_.at(link);
    codec::rpc_request request{id.number, std::string(method.name)};
    if (timeout != no_timeout) {
        request.timeout = std::max(timeout, net::nanoseconds(1));
    }
    try {
        request.body = body(limits_for(link));
        if (link != own_link) {
            send(link, codec::encode(request, frames_, method.lane));
        }
    } catch (const std::system_error& e) {
        callback(result<>::rejected(errc::limit_exceeded, unsendable("request", e)), {});
        return id;
    }
    to.sent.add(id.number, {request.method, method.lane, std::move(callback)});
    if (link == own_link) {
        // As after a frame, the handler's protocol can rely on a tick.
        request_tick();
        try {
            receive_request(link, method.lane, request);
        } catch (const std::exception& e) {
            fail(id, result<>::unknown(errc::handler_failed, e.what()));
        }
    }
    return id;
}

void rpc_protocol::cancel(call_id id) noexcept {
    const auto link = links_.find(id.link);
    if (link == links_.end()) {
        return;
    }
    link_state& to = link->second;
    const auto call = to.sent.calls.find(id.number);
    if (call == to.sent.calls.end() || !std::exchange(call->second.callback, nullptr)) {
        return;
    }
    ++to.cancelled;
    try {
        if (id.link == own_link) {
            receive_cancel(id);
        } else {
            send(id.link, codec::encode(codec::rpc_cancel{id.number}, frames_, call->second.lane));
        }
    } catch (const std::bad_alloc&) { // NOLINT(bugprone-empty-catch)
        // The receiver then finishes the call.
    }
}

void rpc_protocol::receive_reply(link_id link, const codec::rpc_reply& message) {
    link_state& from = links_.at(link);
    const auto call = from.sent.take(message.id);
    if (!call) {
        throw_error(errc::protocol_violation,
                    fmt::format("expected a reply to an open request, found one to request {}", message.id));
    }
    if (call->callback) {
        call->callback(status_of(message), message.body);
    } else {
        --from.cancelled;
    }
}

// --- The receiver.

subscription rpc_protocol::add_method(const wire_method& method, request_handler handler) {
    std::erase_if(methods_, [](const auto& each) { return each.second.expired(); });
    auto added =
        std::make_shared<served_method>(served_method{method.calls_max, method.callers, std::move(handler)});
    if (!methods_.emplace(method.name, added).second) {
        throw_error(errc::invalid_options,
                    fmt::format("serving '{}': expected a method without a handler", method.name));
    }
    return subscription(std::move(added));
}

void rpc_protocol::receive_request(link_id link, codec::lane lane, const codec::rpc_request& request) {
    link_state& from = links_.at(link);
    if (from.received.calls.contains(request.id)) {
        throw_error(errc::protocol_violation,
                    fmt::format("expected a request with an unused id, found {} again", request.id));
    }
    from.received.add(request.id, {request.method, lane, nullptr});

    const call_id id{link, request.id};
    const auto [caller, caller_name] = kind_of_caller(from.peer.node);
    const auto found = methods_.find(request.method);
    const std::shared_ptr<served_method> method = found != methods_.end() ? found->second.lock() : nullptr;
    if (method == nullptr) {
        fail(id, result<>::rejected(errc::unknown_method, fmt::format("node {} does not serve '{}'",
                                                                      node_at(own_link), request.method)));
    } else if ((method->callers | caller) != method->callers) {
        fail(id, result<>::rejected(errc::refused,
                                    fmt::format("{} may not call '{}'", caller_name, request.method)));
    } else if (link != own_link && from.received.count(request.method) > method->calls_max) {
        fail(id, too_many_calls(request.method, method->calls_max));
    } else {
        const net::nanoseconds timeout = request.timeout.count() != 0 ? request.timeout : no_timeout;
        method->handler({id, from.peer.node, timeout}, request.body);
    }
}

void rpc_protocol::send_reply(call_id id, const result<>& status, const encoder& body) {
    const auto link = links_.find(id.link);
    const auto call = link != links_.end() ? link->second.received.take(id.number) : std::nullopt;
    if (!call) {
        return;
    }
    const codec::limits& bounds = limits_for(id.link);
    codec::rpc_reply message = rpc_reply_of(id.number, status);
    const auto send_to_peer = [&] {
        if (id.link != own_link) {
            send(id.link, codec::encode(message, bounds, call->lane));
        }
    };
    try {
        if (status || status.outcome == outcome::unconfirmed) {
            message.body = body(bounds);
            message.method = call->method;
        }
        send_to_peer();
    } catch (const std::system_error& e) {
        message = rpc_reply_of(id.number, result<>::unknown(errc::limit_exceeded, unsendable("reply", e)));
        send_to_peer();
    }
    if (id.link == own_link) {
        receive_reply(own_link, message);
    }
}

void rpc_protocol::on_cancel(call_id id, std::function<void()> release, bool replies_later) {
    const auto link = links_.find(id.link);
    if (link != links_.end() && link->second.received.calls.contains(id.number)) {
        auto& call = link->second.received.calls.at(id.number);
        call.callback = std::move(release);
        call.replies_later = replies_later;
    }
}

void rpc_protocol::receive_cancel(call_id id) {
    auto& calls = links_.at(id.link).received.calls;
    const auto call = calls.find(id.number);
    if (call == calls.end()) {
        return;
    }
    const bool replies_later = call->second.replies_later;
    if (call->second.callback) {
        std::exchange(call->second.callback, nullptr)();
    }
    if (!replies_later) {
        fail(id, result<>::unknown(net::errc::canceled, "cancelled"));
    }
}

// --- Links.

std::optional<link_id> rpc_protocol::link_to(node_id node) const noexcept {
    std::optional<link_id> best;
    std::uint64_t incarnation = 0;
    // `own_link` comes last, and prevails over other processes with this node's id.
    for (const auto& [id, link] : links_) {
        if (link.peer.node == node && (id == own_link || link.peer.incarnation >= incarnation)) {
            incarnation = link.peer.incarnation;
            best = id;
        }
    }
    return codec::is_admin_client(node) ? std::nullopt : best;
}

std::span<const codec::frame_kind> rpc_protocol::kinds() const noexcept {
    static constexpr std::array all{codec::rpc_request::kind, codec::rpc_reply::kind,
                                    codec::rpc_cancel::kind};
    return all;
}

void rpc_protocol::link_up(net::monotonic_time /*now*/, link_id link, const link_peer& peer) {
    links_.emplace(link, link_state{peer.replica});
}

void rpc_protocol::link_down(net::monotonic_time /*now*/, link_id link) noexcept {
    const auto closed = links_.extract(link);
    if (closed.empty()) {
        return;
    }
    const link_state& gone = closed.mapped();
    for (const auto& [number, call] : gone.received.calls) {
        if (call.callback) {
            call.callback();
        }
    }
    for (const auto& [number, call] : gone.sent.calls) {
        if (call.callback) {
            const std::string reason =
                fmt::format("node {} did not answer before its link closed", gone.peer.node);
            call.callback(result<>::unknown(errc::closed, reason), {});
        }
    }
}

void rpc_protocol::receive(net::monotonic_time /*now*/, link_id link, const codec::received_frame& frame) {
    if (frame.kind() == codec::frame_kind::rpc_request) {
        receive_request(link, frame.on(), codec::decode<codec::rpc_request>(frame, frames_));
    } else if (frame.kind() == codec::frame_kind::rpc_reply) {
        receive_reply(link, codec::decode<codec::rpc_reply>(frame, frames_));
    } else {
        receive_cancel({link, codec::decode<codec::rpc_cancel>(frame, frames_).id});
    }
}

void rpc_protocol::send(link_id link, codec::frame frame) {
    outbox_.push_back({link, std::move(frame)});
    request_tick();
}

void rpc_protocol::tick(net::monotonic_time /*now*/, protocol_output& out) {
    // With the memory reserved, no frame is lost or sent twice after an exception.
    out.frames.reserve(out.frames.size() + outbox_.size());
    std::ranges::move(outbox_, std::back_inserter(out.frames));
    outbox_.clear();
}

} // namespace phoenix::replication
