// Implements node::run(service), which ends the program's task before it stops the node.
#include <phoenix/net/event.hpp>
#include <phoenix/net/shielded.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/node.hpp>

#include "node/node_impl.hpp"

#include <utility>

namespace phoenix::replication {

namespace {

class service_run {
public:
    service_run(node& owner, net::task<> service) noexcept : node_(owner), service_(std::move(service)) {}

    [[nodiscard]] net::task<> run() {
        co_await net::shielded(net::with_scope(&service_run::run_both, this), must_stop_);
    }

private:
    /// The end of this task cancels the node, and so does a failure of the service.
    [[nodiscard]] static net::task<> run_both(net::scope& children, service_run* self) {
        children.spawn(self->run_node());
        children.spawn(self->run_service());
        co_await self->must_stop_.wait();
        detail::node_access::impl(self->node_).begin_draining();
        co_await net::when_any(until_set(&self->has_service_ended_), self->wait_out_grace());
    }

    [[nodiscard]] net::task<> run_node() {
        co_await node_.run();
        must_stop_.set();
    }

    [[nodiscard]] net::task<> run_service() {
        co_await net::when_any(std::move(service_), until_set(&must_stop_));
        has_service_ended_.set();
        must_stop_.set();
    }

    [[nodiscard]] net::task<> wait_out_grace() {
        co_await net::sleep_for(node_.admin().options().life.stop_grace);
        detail::node_access::impl(node_).loop().log(
            net::log_level::warning, detail::node_component, "service_too_slow",
            "the program's task has not ended within life.stop_grace, so the node stops before it");
    }

    [[nodiscard]] static net::task<> until_set(net::event* awaited) { co_await awaited->wait(); }

    node& node_;
    net::task<> service_;
    net::event must_stop_;
    net::event has_service_ended_;
};

} // namespace

net::task<> node::run(net::task<> service) {
    service_run both(*this, std::move(service));
    co_await both.run();
}

} // namespace phoenix::replication
