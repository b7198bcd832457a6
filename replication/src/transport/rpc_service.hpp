// Adds deadlines and coroutines to rpc_protocol. Each node has one service, which rpc.hpp presents to applications.
//
//   const result<cache_reply> reply = co_await calls.call<cache_reply>(link, method, request, deadline);
//
// The service must outlive its tasks. Use it only on the loop's thread.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include "base/change_signal.hpp"
#include "transport/rpc_protocol.hpp"

namespace phoenix::replication {

class rpc_service final : public rpc_protocol {
public:
    rpc_service(net::loop& owner, node_id self, const codec::limits& frames)
        : rpc_protocol(self, frames), loop_(owner) {}

    /// Runs the tasks of spawn() until it is cancelled.
    [[nodiscard]] net::task<> run() override;

    /// Waits until the node runs and has a link to `node`. Otherwise, the outcome is `rejected`.
    [[nodiscard]] net::task<result<link_id>> until_linked(node_id node, net::monotonic_time deadline);

    /// Sends a request on a link that is up, and waits for the reply. Cancels the call at the deadline, or if the task
    /// is cancelled. `request` must outlive the task.
    template <class Reply, class Request>
    [[nodiscard]] net::task<result<Reply>> call(link_id link, wire_method method, const Request& request,
                                                net::monotonic_time deadline) {
        std::optional<result<Reply>> answer;
        net::event is_over;
        const net::nanoseconds timeout = deadline != net::no_deadline ? deadline - loop_.now() : no_timeout;
        const call_id id = start<Reply>(link, method, request, timeout, [&](result<Reply> received) {
            answer = std::move(received);
            is_over.set();
        });
        const scope_exit leave([this, id] { cancel(id); });
        if (!answer) {
            net::event_timer timer(loop_, is_over);
            timer.set(deadline);
            co_await is_over.wait();
        }
        if (!answer) {
            answer = timeout_at(link);
        }
        co_return *std::move(answer);
    }

    /// Starts a task that replies to a call. The task is cancelled with the call, after its timeout, or when the node
    /// stops. If the task throws, the outcome is `unknown`. A cancelled call stays open until its task has ended.
    void spawn(const rpc_call& served, net::task<> handler);

    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;

private:
    [[nodiscard]] static net::task<> host_handlers(net::scope& children, rpc_service* self);
    [[nodiscard]] net::task<> supervise(rpc_call served, net::task<> handler,
                                        std::shared_ptr<net::event> cancelled);
    [[nodiscard]] result<> timeout_at(link_id link) const;
    [[nodiscard]] result<> not_running() const;

    net::loop& loop_;
    /// Null unless run() is active.
    net::scope* handlers_ = nullptr;
    bool has_stopped_ = false;
    change_signal changed_;
};

} // namespace phoenix::replication
