// Implements node::run(service), which ends the program's task before it stops the node.
#include <phoenix/net/event.hpp>
#include <phoenix/net/shielded.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/node.hpp>

#include "node/node_impl.hpp"

#include <exception>
#include <string>
#include <string_view>
#include <utility>

namespace phoenix::replication {

namespace {

class service_run {
public:
    service_run(node& owner, net::task<> service) noexcept : node_(owner), service_(std::move(service)) {}

    [[nodiscard]] net::task<> run() {
        co_await net::shielded(net::with_scope(&service_run::run_both, this), must_stop_);
        if (failure_) {
            std::rethrow_exception(failure_);
        }
    }

private:
    /// The end of this task cancels the node.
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
        co_await net::when_any(catch_failure(), until_set(&must_stop_));
        has_service_ended_.set();
        must_stop_.set();
    }

    /// when_any() drops the exceptions of a task that it has stopped.
    [[nodiscard]] net::task<> catch_failure() {
        try {
            co_await std::move(service_);
        } catch (...) {
            if (!must_stop_.is_set() || !net::loop::is_cancellation(std::current_exception())) {
                failure_ = std::current_exception();
            }
            if (failure_ && must_stop_.is_set()) {
                // The caller's own when_any() may drop it, too.
                log(net::log_level::error, "service_failed",
                    "the program's task has failed while it was stopping: " + net::message_of(failure_));
            }
        }
    }

    [[nodiscard]] net::task<> wait_out_grace() {
        co_await net::sleep_for(node_.admin().options().life.stop_grace);
        log(net::log_level::warning, "service_too_slow",
            "the program's task has not ended within life.stop_grace, so the node stops before it");
    }

    void log(net::log_level level, std::string_view event, const std::string& message) {
        detail::node_access::impl(node_).loop().log(level, detail::node_component, event, message);
    }

    [[nodiscard]] static net::task<> until_set(net::event* awaited) { co_await awaited->wait(); }

    node& node_;
    net::task<> service_;
    std::exception_ptr failure_;
    net::event must_stop_;
    net::event has_service_ended_;
};

} // namespace

net::task<> node::run(net::task<> service) {
    service_run both(*this, std::move(service));
    co_await both.run();
}

} // namespace phoenix::replication
