#include <phoenix/net/serve.hpp>

#include <phoenix/net/detail/exception_in.hpp>
#include <phoenix/net/sleep.hpp>

#include "kernel/require_option.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <new>
#include <string>

#include <fcntl.h>
#include <sys/resource.h>

namespace phoenix::net {

using namespace std::chrono_literals;

namespace {

constexpr std::string_view options_name = "serve_options";

void require_duration(std::string_view field, nanoseconds value, nanoseconds low, nanoseconds high) {
    if (value < low || value > high) {
        detail::refuse_option(options_name, field, fmt::format("{} ns", value.count()),
                              fmt::format("{} to {} ns", low.count(), high.count()));
    }
}

} // namespace

void serve_options::validate() const {
    detail::require_option_in_range(options_name, "max_connections", max_connections, 1, 10'000'000);
    require_duration("first_pause", first_pause, 1us, 1min);
    require_duration("longest_pause", longest_pause, first_pause, 1h);
}

namespace detail {

namespace {

/// True for the errors that a read or write reports once the client has disconnected.
[[nodiscard]] bool is_departure(const std::error_code& code) noexcept {
    return code == errc::end_of_stream || code == std::errc::connection_reset ||
           code == std::errc::broken_pipe || code == std::errc::not_connected;
}

[[nodiscard]] int first_reserved_descriptor() noexcept {
    rlimit limit{.rlim_cur = INT_MAX, .rlim_max = INT_MAX};
    ::getrlimit(RLIMIT_NOFILE, &limit);
    const auto all = static_cast<int>(std::min<rlim_t>(limit.rlim_cur, INT_MAX));
    return all - std::min(all / 4, 256);
}

const serve_options& validated(const serve_options& options) {
    options.validate();
    return options;
}

} // namespace

server::server(loop& owner, listener& door, const serve_options& options)
    : connections(owner), slots(validated(options).max_connections), loop_(owner), door_(door),
      options_(options), pause_(options.first_pause), reserve_from_(first_reserved_descriptor()) {}

task<std::optional<stream>> server::next() {
    for (;;) {
        std::error_code refusal = make_error(EMFILE);
        try {
            if (!would_take_reserve()) {
                auto peer = co_await as_result(door_.accept());
                if (peer) {
                    pause_ = options_.first_pause;
                    highest_ = std::max(highest_, peer->native_descriptor());
                    co_return std::move(*peer);
                }
                refusal = peer.error();
                if (refusal != errc::closed && retry_advice(refusal) == retry::never) {
                    co_return failure_of(peer);
                }
            }
        } catch (const std::bad_alloc&) {
            refusal = make_error(ENOMEM);
        }
        if (refusal == errc::closed) {
            co_return std::nullopt;
        }
        const nanoseconds pause = pause_after(refusal);
        const auto slept = co_await as_result(sleep_for(pause));
        if (!slept) {
            co_return failure_of(slept);
        }
    }
}

bool server::would_take_reserve() {
    constexpr std::size_t connections_min = 4;
    if (highest_ + 1 < reserve_from_ || connections.size() < connections_min) [[likely]] {
        return false;
    }
    reserve_from_ = first_reserved_descriptor(); // the program may have raised the limit
    // The kernel always hands out the lowest free descriptor.
    const owned_fd next(::fcntl(door_.native_descriptor(), F_DUPFD_CLOEXEC, 0));
    return next.get() >= reserve_from_;
}

nanoseconds server::pause_after(const std::error_code& refusal) {
    if (retry_advice(refusal) == retry::now) {
        return 0ns;
    }
    PHOENIX_ASSERT(pause_ >= options_.first_pause && pause_ <= options_.longest_pause,
                   "a pause lies between first_pause and longest_pause", pause_, options_.first_pause,
                   options_.longest_pause);
    const nanoseconds pause = pause_;
    pause_ = std::min(2 * pause, options_.longest_pause);
    loop_.log(log_level::warning, "net.serve", "accept_failed",
              fmt::format("accept failed, next attempt in {} us: {}", pause / 1us, refusal.message()));
    return pause;
}

void server::handler_failed(const std::exception_ptr& error) {
    // A handler that was not stopped has failed, whatever its error is. If a simulated process is killed, the
    // operations of a handler may end before the stop reaches it.
    const bool was_stopped = connections.is_cancelled() || !loop_.backend().runs_here();
    if (was_stopped && loop::is_cancellation(error)) {
        return;
    }
    if (const std::system_error* const known = exception_in<std::system_error>(error);
        known != nullptr && is_departure(known->code())) {
        // Not a warning: clients may disconnect at any time, and health checks connect without sending anything.
        loop_.log(log_level::debug, "net.serve", "client_left",
                  "a client has disconnected: " + message_of(error));
        return;
    }
    loop_.log(log_level::warning, "net.serve", "handler_failed",
              "a connection's handler failed: " + message_of(error));
}

} // namespace detail
} // namespace phoenix::net
