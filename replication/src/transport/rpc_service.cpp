#include "transport/rpc_service.hpp"

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/net/with_scope.hpp>

#include <fmt/format.h>

namespace phoenix::replication {

net::task<> rpc_service::run() {
    return net::with_scope(&host_handlers, this);
}

net::task<> rpc_service::host_handlers(net::scope& children, rpc_service* self) {
    const scope_exit leave([self] {
        self->handlers_ = nullptr;
        self->has_stopped_ = true;
        self->changed_.notify();
    });
    self->handlers_ = &children;
    self->changed_.notify();
    net::event cancelled;
    co_await cancelled.wait();
}

result<> rpc_service::not_running() const {
    return result<>::rejected(has_stopped_ ? errc::stopping : errc::unavailable,
                              fmt::format("node {} is not running", node_at(own_link)));
}

// --- Callers.

void rpc_service::link_up(net::monotonic_time now, link_id link, const link_peer& peer) {
    rpc_protocol::link_up(now, link, peer);
    changed_.notify();
}

net::task<result<link_id>> rpc_service::until_linked(node_id node, net::monotonic_time deadline) {
    while (!has_stopped_ && loop_.now() < deadline) {
        if (const std::optional<link_id> link = link_to(node); link && handlers_ != nullptr) {
            co_return result<link_id>::ok(*link);
        }
        co_await changed_.wait_until(deadline);
    }
    if (handlers_ == nullptr) {
        co_return not_running();
    }
    co_return result<>::rejected(errc::unavailable, fmt::format("node {} was not linked in time", node));
}

result<> rpc_service::timeout_at(link_id link) const {
    return result<>::unknown(net::errc::timed_out,
                             fmt::format("node {} did not answer in time", node_at(link)));
}

// --- Handlers.

void rpc_service::spawn(const rpc_call& served, net::task<> handler) {
    if (handlers_ == nullptr) {
        return fail(served.id, not_running());
    }
    const auto cancelled = std::make_shared<net::event>();
    on_cancel(served.id, [cancelled] { cancelled->set(); }, true);
    handlers_->spawn(supervise(served, std::move(handler), cancelled));
}

net::task<> rpc_service::supervise(rpc_call served, net::task<> handler,
                                   std::shared_ptr<net::event> cancelled) {
    try {
        const auto first =
            co_await net::when_any(cancelled->wait(), net::with_deadline(std::move(handler), served.timeout));
        if (first.index() == 0) {
            fail(served.id, result<>::unknown(net::errc::canceled, "cancelled"));
        }
    } catch (const std::system_error& e) {
        fail(served.id, result<>::unknown(has_stopped_ ? errc::stopping : e.code(), e.what()));
    } catch (const std::exception& e) {
        fail(served.id, result<>::unknown(errc::handler_failed, e.what()));
    } catch (...) {
        fail(served.id, result<>::unknown(errc::handler_failed, "an exception of an unknown type"));
    }
}

} // namespace phoenix::replication
