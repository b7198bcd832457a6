// The worlds in which an io_context hosts the loop.
#pragma once

#include "driver_table.hpp"

#include <exception>
#include <memory>
#include <utility>

namespace phoenix::net::conformance {

inline task<> keep_failure(task<> work, std::exception_ptr& failure) {
    try {
        co_await std::move(work);
    } catch (...) {
        failure = std::current_exception();
    }
}

/// A loop embedded in an Asio program. The program's `io_context` runs the tasks.
template <class Context, auto MakeDriver>
class hosted_world final : public world {
public:
    explicit hosted_world(const loop_options& options) : loop_(MakeDriver(context_), options) {}

    loop& here() noexcept override { return loop_; }

    void run(task<> work) override {
        std::exception_ptr failure;
        loop_.spawn(keep_failure(std::move(work), failure));
        context_.restart();
        context_.run();
        if (failure && !loop::is_cancellation(failure)) {
            std::rethrow_exception(failure);
        }
    }

    void run_for(nanoseconds time) override {
        context_.restart();
        context_.run_for(time);
    }

    void notify_fork(fork_stage stage) override {
        constexpr typename Context::fork_event events[] = {Context::fork_prepare, Context::fork_parent,
                                                           Context::fork_child};
        context_.notify_fork(events[static_cast<int>(stage)]);
    }

private:
    Context context_{1};
    loop loop_;
};

[[nodiscard]] std::unique_ptr<world> open_in_boost_asio(const loop_options& options);

} // namespace phoenix::net::conformance
