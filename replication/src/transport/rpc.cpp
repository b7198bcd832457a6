#include <phoenix/replication/rpc.hpp>

#include "transport/rpc_service.hpp"

#include <fmt/format.h>

namespace phoenix::replication {

namespace {

[[nodiscard]] wire_method application_method(std::string_view name, const rpc_limits& limits) {
    if (name.empty() || name.size() > codec::rpc_request::method_bytes_max || name.starts_with("phoenix.")) {
        throw_error(
            errc::invalid_options,
            fmt::format(
                "expected a method name of 1 to {} bytes that does not begin with 'phoenix.', found '{}'",
                codec::rpc_request::method_bytes_max, name));
    }
    return {name, limits.calls_max};
}

[[nodiscard]] result<> oversized_value(outcome kind, std::size_t bytes, const rpc_limits& limits) {
    return {kind, errc::limit_exceeded,
            fmt::format("expected a value of at most {} bytes (rpc_limits::bytes_max), found {}",
                        limits.bytes_max, bytes)};
}

[[nodiscard]] net::task<> reply_with_value(rpc_service* service, call_id id, rpc_limits limits,
                                           std::weak_ptr<const void> serving,
                                           net::task<result<std::vector<std::byte>>> handler) {
    // This task starts some time after the request has arrived. The handler's captures may have gone since.
    if (serving.expired()) {
        service->fail(id, result<>::rejected(errc::unknown_method, "the method is no longer served"));
        co_return;
    }
    result<std::vector<std::byte>> reply = co_await std::move(handler);
    if (reply.value.size() > limits.bytes_max) {
        reply = oversized_value(outcome::unknown, reply.value.size(), limits);
    }
    const codec::rpc_value body{std::move(reply.value)};
    service->reply(id, body, reply);
}

} // namespace

subscription rpc::serve_bytes(std::string_view name, rpc_limits limits,
                              std::function<bytes_task(node_id, bytes)> handler) {
    const auto start = std::make_shared<decltype(handler)>(std::move(handler));
    const auto accept = [calls = service_.get(), limits, start](const rpc_call& served,
                                                                codec::rpc_value request) {
        if (request.value.size() > limits.bytes_max) {
            return calls->fail(served.id, oversized_value(outcome::rejected, request.value.size(), limits));
        }
        calls->spawn(served, reply_with_value(calls, served.id, limits, start,
                                              (*start)(served.caller, std::move(request.value))));
    };
    return service_->serve<codec::rpc_value>(application_method(name, limits), accept);
}

rpc::bytes_task rpc::call_bytes(std::shared_ptr<rpc_service> service, node_id peer, std::string_view name,
                                rpc_limits limits, bytes request, net::nanoseconds timeout) {
    const wire_method method = application_method(name, limits);
    if (request.size() > limits.bytes_max) {
        co_return oversized_value(outcome::rejected, request.size(), limits);
    }
    net::loop& loop = co_await net::this_loop();
    const net::monotonic_time deadline = net::later(loop.now(), timeout);
    const result<link_id> link = co_await service->until_linked(peer, deadline);
    if (!link) {
        co_return result<bytes>(link, {});
    }
    const codec::rpc_value body{std::move(request)};
    result<codec::rpc_value> reply =
        co_await service->call<codec::rpc_value>(link.value, method, body, deadline);
    co_return result<bytes>(reply, std::move(reply.value.value));
}

} // namespace phoenix::replication
