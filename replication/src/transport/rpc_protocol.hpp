// Requests and replies between nodes, as a pure state machine. The bodies are messages of codec.
//
//   constexpr wire_method echo{"echo"};
//   serving = calls.serve<rpc_value>(echo, [&](const rpc_call& call, rpc_value asked) { ... });
//   calls.reply(call.id, asked);                    // in the handler, or later
//   calls.start<rpc_value>(link, echo, asked, 1s, [&](result<rpc_value> reply) { ... });
//
// Each request has exactly one reply, unless its link closes. Nothing is sent twice. All frames of a call use the lane
// of its method, and handlers and callbacks run in the order in which the frames arrive. The protocol has no
// timers: a caller that runs out of time cancels its call. rpc_service.hpp adds timers and coroutines. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/generated/rpc.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/events.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/result.hpp>

#include "base/builtin_protocol.hpp"

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication {

/// Stands for this node as the caller or the receiver of a call. It is always up, and has no limit on calls.
inline constexpr link_id own_link{~std::uint64_t{0}};

/// The timeout of a call that ends only with its reply, or with its link. It takes no bytes in the request.
inline constexpr net::nanoseconds no_timeout = net::nanoseconds::max();

/// A set of the kinds of peers, such as `rpc_callers::members | rpc_callers::clients`.
enum class rpc_callers : std::uint8_t { members = 1, clients = 2, admin_clients = 4, applicants = 8 };

[[nodiscard]] constexpr rpc_callers operator|(rpc_callers one, rpc_callers other) noexcept {
    return static_cast<rpc_callers>(static_cast<unsigned>(one) | static_cast<unsigned>(other));
}

struct wire_method {
    std::string_view name;
    /// Limit on the unanswered calls of this method on one link. The caller and the receiver each enforce their own.
    std::size_t calls_max = 256;
    /// The peers that may call the method. All others get errc::refused.
    rpc_callers callers = rpc_callers::members;
    /// The lane of the method's calls. The receiver answers in the lane of the request.
    codec::lane lane = codec::lane::bulk;
};

struct call_id {
    link_id link = {};
    std::uint64_t number = 0;
};

/// A call, as its handler sees it.
struct rpc_call {
    call_id id;
    node_id caller;
    /// The time for which the caller waits, counted from sending.
    net::nanoseconds timeout;
};

/// Returns the outcome, the error and the reason of a reply.
[[nodiscard]] result<> status_of(const codec::rpc_reply& reply);

class rpc_protocol : public builtin_protocol {
public:
    rpc_protocol(node_id self, const codec::limits& frames);

    /// Returns the link to the latest process of a member; `own_link` for this node.
    [[nodiscard]] std::optional<link_id> link_to(node_id node) const noexcept;

    [[nodiscard]] bool is_up(link_id link) const noexcept { return links_.contains(link); }

    /// Returns the peer of a link that is up.
    [[nodiscard]] node_id node_at(link_id link) const { return links_.at(link).peer.node; }

    /// Returns the node's limits, except for `own_link`, whose bodies need not fit into a frame.
    [[nodiscard]] const codec::limits& limits_for(link_id link) const noexcept {
        return link == own_link ? local_frames_ : frames_;
    }

    /// For a client, which learns the limits from each member that it connects to.
    void set_limits(const codec::limits& frames) noexcept { frames_ = frames; }

    // --- The caller. The link must be up, except for cancel().

    /// Sends a request. Calls `callback(result<Reply>)` once, perhaps before it returns, unless the call is cancelled.
    /// A malformed reply has the outcome `unknown`, and closes the link. The callback may throw only to refuse the
    /// message of a peer's reply, which closes the link too.
    template <class Reply, class Request, class Callback>
    call_id start(link_id link, const wire_method& method, const Request& request, net::nanoseconds timeout,
                  Callback callback) {
        const auto decode_reply = [this, link, callback](const result<>& status,
                                                         const codec::rpc_body& body) {
            result<Reply> answer(status);
            try {
                if (!body.empty()) {
                    answer.value = codec::decode<Reply>(body, limits_for(link));
                }
            } catch (const std::system_error& e) {
                callback(result<Reply>(result<>::unknown(errc::protocol_violation, e.what())));
                throw;
            }
            callback(std::move(answer));
        };
        return send_request(link, method, encoder_of(request), timeout, decode_reply);
    }

    /// Drops the callback of a call, and tells the receiver. Does nothing if the call has ended.
    void cancel(call_id id) noexcept;

    /// Returns the number of requests of this method that the peer has not answered.
    [[nodiscard]] std::size_t open_calls(link_id link, const wire_method& method) const;

    /// False if start() would fail with errc::overloaded.
    [[nodiscard]] bool has_room(link_id link, const wire_method& method) const;

    /// True if the peer has not answered a call that was cancelled.
    [[nodiscard]] bool is_overdue(link_id link) const { return links_.at(link).cancelled > 0; }

    // --- The receiver.

    /// Calls `handler(const rpc_call&, Request)` for each request, until the subscription ends. If the request is
    /// malformed or the handler throws, the link closes. Throws errc::invalid_options if the name is in use.
    template <class Request, class Handler>
    subscription serve(const wire_method& method, Handler handler) {
        return add_method(method, [this, handler](const rpc_call& call, const codec::rpc_body& body) {
            handler(call, codec::decode<Request>(body, limits_for(call.id.link)));
        });
    }

    /// Answers a call; does nothing if it has ended. The message is sent only with the outcomes `ok` and `unconfirmed`.
    /// If it does not fit into a frame, the caller gets `unknown` and errc::limit_exceeded.
    template <class Reply>
    void reply(call_id id, const Reply& message, const result<>& status = {}) {
        send_reply(id, status, encoder_of(message));
    }

    /// Like reply(), for the outcomes `rejected` and `unknown`.
    void fail(call_id id, const result<>& status) { send_reply(id, status, nullptr); }

    /// Keeps a call open until the handler answers it, even if it is cancelled. Otherwise, a caller that cancels its
    /// calls could make the handler hold more of them than wire_method::calls_max.
    void ignore_cancel(call_id id) { on_cancel(id, nullptr, true); }

    /// Sets the function that frees a call's resources if the call is cancelled or its link closes. The function must
    /// not throw, and is dropped with the reply. If `replies_later`, a cancelled call stays open until the handler
    /// answers it. So it keeps its id, and counts towards wire_method::calls_max. Does nothing if the call has ended.
    void on_cancel(call_id id, std::function<void()> release, bool replies_later = false);

    // --- protocol

    [[nodiscard]] std::string_view name() const noexcept override { return "rpc"; }

    [[nodiscard]] bool serves_admin_clients() const noexcept override { return true; }

    [[nodiscard]] bool delays_stop() const noexcept override { return !outbox_.empty(); }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override;
    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;
    void link_down(net::monotonic_time now, link_id link) noexcept override;
    void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) override;
    void tick(net::monotonic_time now, protocol_output& out) override;

private:
    using encoder = std::function<codec::rpc_body(const codec::limits&)>;
    using reply_handler = std::function<void(const result<>&, const codec::rpc_body&)>;
    using request_handler = std::function<void(const rpc_call&, const codec::rpc_body&)>;

    struct served_method {
        std::size_t calls_max;
        rpc_callers callers;
        request_handler handler;
    };

    /// The unanswered calls of one link in one direction.
    template <class Callback>
    struct call_table {
        struct entry {
            std::string method;
            codec::lane lane;
            Callback callback;
            bool replies_later = false;
        };

        void add(std::uint64_t number, entry call);
        [[nodiscard]] std::optional<entry> take(std::uint64_t number);
        [[nodiscard]] std::size_t count(std::string_view method) const;

        std::map<std::uint64_t, entry> calls = {};
        /// The number of `calls` of each method; never 0.
        std::map<std::string, std::size_t, std::less<>> counts = {};
    };

    struct link_state {
        crdt::replica_id peer;
        /// A cancelled call has no callback, but stays until its reply arrives. So wire_method::calls_max also bounds
        /// the frames that wait for a slow peer.
        call_table<reply_handler> sent = {};
        std::size_t cancelled = 0;
        call_table<std::function<void()>> received = {};
    };

    template <class Message>
    [[nodiscard]] static encoder encoder_of(const Message& message) {
        return [&message](const codec::limits& bounds) {
            return encode(message, bounds);
        };
    }

    subscription add_method(const wire_method& method, request_handler handler);
    call_id send_request(link_id link, const wire_method& method, const encoder& body,
                         net::nanoseconds timeout, reply_handler callback);
    void send_reply(call_id id, const result<>& status, const encoder& body);
    void receive_request(link_id link, codec::lane lane, const codec::rpc_request& request);
    void receive_reply(link_id link, const codec::rpc_reply& message);
    void receive_cancel(call_id id);
    void send(link_id link, codec::frame frame);

    codec::limits frames_;
    codec::limits local_frames_ = frames_;
    std::map<link_id, link_state> links_;
    std::map<std::string, std::weak_ptr<served_method>> methods_;
    std::vector<protocol_output::outgoing> outbox_;
    std::uint64_t last_number_ = 0;
};

} // namespace phoenix::replication
