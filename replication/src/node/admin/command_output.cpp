#include "node/admin/command_output.hpp"

#include <phoenix/net/turn_budget.hpp>
#include <phoenix/replication/detail/admin_commands.hpp>

#include <algorithm>
#include <chrono>

namespace phoenix::replication::detail {

command_output::command_output(net::loop& owner, rpc_service& calls, link_id link) noexcept
    : loop_(owner), calls_(calls), link_(link),
      piece_bytes_(std::min<std::size_t>(calls.limits_for(link).frame_bytes_max / 2, 256UL * 1024)) {}

net::task<> command_output::flush() {
    // A backup keeps its node from collecting garbage, so a reader that has stalled must not hold it for ever.
    constexpr std::chrono::minutes patience{1};
    const wire_method method{output_method, 1};
    for (std::span<const std::byte> rest = buffer_; !rest.empty();) {
        const std::span<const std::byte> next = rest.first(std::min(rest.size(), piece_bytes_));
        const codec::rpc_value piece{{next.begin(), next.end()}};
        const net::monotonic_time deadline = net::later(loop_.now(), patience);
        // The link may have closed in this very turn, before the cancellation has reached this task.
        if (!calls_.is_up(link_)) {
            throw_error(errc::closed, "the admin client has left");
        }
        const result<codec::rpc_value> taken =
            co_await calls_.call<codec::rpc_value>(link_, method, piece, deadline);
        if (!taken) {
            throw_error(errc::unavailable, "expected the admin client to take the output within a minute");
        }
        rest = rest.subspan(next.size());
    }
    buffer_.clear();
}

} // namespace phoenix::replication::detail
