// Remote procedure calls between the members of a cluster, over the links of their nodes.
//
//   constexpr rpc_method<std::string, std::uint64_t> quote{"quote"};
//   const subscription serving = node.rpc().serve(quote, [&](const std::string& item) { return prices.at(item); });
//   const result<std::uint64_t> price = co_await node.rpc().call(2, quote, "tea", 100ms);
//   price.throw_if_failed();
//
// A handler runs at most once for each call: nothing is repeated. Only members can call a
// method; clients and admin clients cannot. Use this class only on the loop's thread, before or during node::run().
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/events.hpp>
#include <phoenix/replication/result.hpp>

#include <cstddef>
#include <functional>
#include <memory>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::replication {

class rpc_service;

/// The limits of a method. Their product bounds the memory for its requests, and for its replies, on each link. Keep
/// the total below tuning.session.bulk_bytes_max, or a burst of calls can close the link.
struct rpc_limits {
    /// Unanswered calls from one node to another.
    std::size_t calls_max = 256;
    /// Bytes of an encoded request or reply. It must also fit into a frame (codec::limits).
    std::size_t bytes_max = 64UL * 1024;
};

/// A method. Nodes compare only the name, so choose a new name when a type changes, unless a struct only gains members.
/// A handler that may ignore all future members of the request says so by serving crdt::kept<Request>.
template <crdt::byte_value Request, crdt::byte_value Reply>
struct rpc_method {
    /// 1 to 128 bytes, which must outlive the calls. Names that begin with "phoenix." are reserved.
    std::string_view name;
    rpc_limits limits = {};
};

class rpc {
public:
    explicit rpc(std::shared_ptr<rpc_service> service) noexcept : service_(std::move(service)) {}

    /// Answers the calls of a method until the subscription ends. Tasks that have started by then continue, so what
    /// they use must outlive them. `handler` takes a Request, or the caller's node_id and a Request. It returns a
    /// Reply, a result<Reply>, or a net::task of either. Handlers start in the order of the requests on their link. A
    /// task is cancelled when its caller gives up, when the link closes, or when this node stops. Throws
    /// errc::invalid_options if the name is invalid or in use.
    template <class Request, class Reply, class Handler>
    subscription serve(const rpc_method<Request, Reply>& method, Handler handler) {
        // The handler's type is erased, so that handlers with equal signatures share one coroutine.
        const std::function erased = [shared = std::make_shared<Handler>(std::move(handler))](
                                         [[maybe_unused]] const node_id& caller, Request& request) {
            if constexpr (std::is_invocable_v<Handler&, node_id, Request>) {
                return (*shared)(caller, std::move(request));
            } else {
                return (*shared)(std::move(request));
            }
        };
        return serve_bytes(method.name, method.limits, [erased](node_id caller, bytes request) {
            return handle<Request, Reply>(erased, caller, std::move(request));
        });
    }

    /// Calls a method of `peer`, which may be this node. The timeout includes the wait for node::run() and for a link.
    /// The value is set if the outcome is `ok` or `unconfirmed`. Besides the handler's own results, there are these:
    /// - `rejected`, so the handler has not run: errc::unavailable (no link), stopping, unknown_method, overloaded,
    ///   limit_exceeded (too large), invalid_request (another type), or crdt::errc::unknown_members (the request sets a
    ///   member that the peer's release lacks).
    /// - `unknown`: net::errc::timed_out, errc::closed, stopping, handler_failed (an exception), limit_exceeded or
    ///   protocol_violation (a reply that is too large, or of another type).
    ///
    /// An error of a handler that the wire cannot express arrives as errc::handler_failed, with up to 512 bytes of its
    /// reason. Throws errc::invalid_options for an invalid name, and net::errc::canceled if the task is cancelled.
    template <class Request, class Reply>
    [[nodiscard]] net::task<result<Reply>> call(node_id peer, const rpc_method<Request, Reply>& method,
                                                const std::type_identity_t<Request>& request,
                                                net::nanoseconds timeout) {
        return decode_reply<Reply>(call_bytes(service_, peer, method.name, method.limits,
                                              crdt::detail::encode_message(request), timeout));
    }

    /// The interface for Phoenix's own protocols.
    [[nodiscard]] const std::shared_ptr<rpc_service>& service() const noexcept { return service_; }

private:
    using bytes = std::vector<std::byte>;
    using bytes_task = net::task<result<bytes>>;

    template <class Request, class Reply, class Handler>
    static bytes_task handle(Handler handler, node_id caller, bytes encoded) {
        Request request{};
        try {
            request = crdt::decode<Request>(encoded);
        } catch (const crdt::decode_error& e) {
            co_return result<>::rejected(
                e.code() == crdt::errc::unknown_members ? e.code() : make_error_code(errc::invalid_request),
                e.what());
        }
        auto returned = handler(caller, request);
        if constexpr (net::detail::is_task<decltype(returned)>) {
            const auto reply = co_await std::move(returned);
            co_return encode_reply<Reply>(reply);
        } else {
            co_return encode_reply<Reply>(returned);
        }
    }

    template <class Reply, class Returned>
    static result<bytes> encode_reply(const Returned& reply) {
        if constexpr (std::is_same_v<Returned, result<Reply>>) {
            return {reply, crdt::encode(reply.value)};
        } else {
            return result<bytes>::ok(crdt::encode<Reply>(reply));
        }
    }

    template <class Reply>
    static net::task<result<Reply>> decode_reply(bytes_task work) {
        const result<bytes> reply = co_await std::move(work);
        result<Reply> decoded(reply, {});
        try {
            if (reply || reply.outcome == outcome::unconfirmed) {
                decoded.value = crdt::decode<Reply>(reply.value, crdt::unknown_members::skip);
            }
        } catch (const crdt::decode_error& e) {
            decoded = result<>::unknown(errc::protocol_violation, e.what());
        }
        co_return decoded;
    }

    subscription serve_bytes(std::string_view name, rpc_limits limits,
                             std::function<bytes_task(node_id, bytes)> handler);
    static bytes_task call_bytes(std::shared_ptr<rpc_service> service, node_id peer, std::string_view name,
                                 rpc_limits limits, bytes request, net::nanoseconds timeout);

    std::shared_ptr<rpc_service> service_;
};

} // namespace phoenix::replication
