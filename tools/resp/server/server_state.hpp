// The state that all connections of a server share: their pools of memory, and their shares of the loop's time.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/turn_budget.hpp>

#include <resp/protocol/time_share.hpp>
#include <resp/server/admission.hpp>
#include <resp/server/client_certificates.hpp>
#include <resp/server/reply_backlog.hpp>
#include <resp/server/request_pool.hpp>
#include <resp/server/server.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <optional>

namespace resp {

/// Once this many bytes of a request have arrived, the rest counts towards a per-turn limit shared by all clients. A
/// link sends more bytes of large values per turn than this limit allows, so even many writers cannot outrun the links.
inline constexpr std::size_t long_request_bytes = 32UL * 1024;
inline constexpr std::size_t long_request_bytes_a_turn = 128UL * 1024;

/// The pause between two checks of the memory while it is short.
inline constexpr net::nanoseconds memory_poll_interval = std::chrono::milliseconds(10);

/// Bounds that follow from executor_options::memory_max. The data alone may fill that limit, and clients must still be
/// able to read, delete and publish then. So their buffers may exceed it, but only by fixed parts.
struct memory_bounds {
    [[nodiscard]] bool is_limited() const noexcept { return limit != 0; }

    /// A request or a MULTI block up to this size never waits for memory. Each client may hold a few times as much.
    [[nodiscard]] std::size_t small_request() const noexcept {
        constexpr std::size_t largest = 64UL * 1024;
        return is_limited() ? std::min(limit / 1024, largest) : largest;
    }

    /// A request up to this size is never refused here.
    [[nodiscard]] std::size_t assured_request() const noexcept { return limit / 32; }

    /// No client is disconnected for the sake of memory while all unread output has at most this size.
    [[nodiscard]] std::size_t assured_output() const noexcept { return limit / 32; }

    /// The used memory up to which requests may grow, and output may stay unread.
    [[nodiscard]] std::size_t with_buffers() const noexcept { return limit + limit / 16; }

    /// The used memory up to which a request may be copied in order to run it.
    [[nodiscard]] std::size_t with_copies() const noexcept { return limit + limit / 6; }

    std::size_t limit;
};

struct server_state {
    executor& run;
    replication::node& node;
    /// Null if this server does not support consensus keys.
    raft_frontend* consensus;
    /// Null if there are no placed keys.
    const placed_keys* placed;
    /// The configured options, with the limits for clients adapted to the memory.
    server_options options;
    /// Until this time, a request that arrives during loading waits, instead of being refused.
    net::monotonic_time opening_until;
    net::turn_budget long_requests;
    time_share time;
    /// Clients take turns in using `long_requests`. Only the one with the permit wakes up in each turn of the loop.
    net::semaphore long_request_line{1};
    backlog_pool backlogs{options.total_backlog_bytes_max};
    /// Set while has_large_backlogs() may be true.
    net::event has_backlogs = {};
    request_pool requests{options.total_request_bytes_max};
    /// The size of the messages that have arrived for subscribers, and are not in `backlogs` yet.
    std::size_t message_bytes = 0;
    admission entrance{run, options};
    /// Empty if there is no TLS port.
    std::optional<client_certificates> certificates = {};

    [[nodiscard]] bool has_too_much_unread() const noexcept {
        return message_bytes + backlogs.bytes() > options.total_backlog_bytes_max;
    }

    [[nodiscard]] memory_bounds memory() const noexcept { return {run.options().memory_max}; }

    [[nodiscard]] bool has_large_backlogs() const noexcept {
        return memory().is_limited() && backlogs.mapped_bytes() > memory().assured_output();
    }

    /// True if the memory of incomplete requests makes other requests wait, or gets writes refused.
    [[nodiscard]] bool needs_request_memory() const {
        return requests.has_waiting() ||
               (memory().is_limited() && requests.bytes() > memory().assured_request() &&
                run.peers().used_memory() > memory().limit);
    }
};

} // namespace resp
