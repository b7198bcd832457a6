#include <phoenix/net/cpu_set.hpp>
#include <phoenix/net/loop.hpp>

#include "kernel/require_option.hpp"

#include <fmt/format.h>

namespace phoenix::net {

void loop_options::validate() const {
    constexpr std::string_view owner = "loop_options";
    log.validate();
    detail::require_option_in_range(owner, "post_capacity", post_capacity, 2, std::size_t{1} << 20);
    detail::require_option_in_range(owner, "inline_budget", inline_budget, 1, 1'000'000);
    detail::require_option_in_range(owner, "receive_buffers", receive_buffers, 2, 32'768);
    detail::require_option_is_power_of_two(owner, "receive_buffers", receive_buffers);
    detail::require_option_in_range(owner, "receive_buffer_bytes", receive_buffer_bytes, 1024, 1 << 20);
    detail::require_option_in_range(owner, "write_block_bytes", write_block_bytes, 1024, 1 << 20);
    detail::require_option_in_range(owner, "ring_entries", ring_entries, 8, 32'768);
    if (busy_poll < std::chrono::seconds(0) || busy_poll > std::chrono::hours(24)) {
        detail::refuse_option(owner, "busy_poll", fmt::format("{} ns", busy_poll.count()), "0 to 24 h");
    }
    detail::require_option_in_range(owner, "cpu", cpu.value_or(0), 0, cpu_set::cpu_max);
    detail::require_option_in_range(owner, "offload_threads", offload_threads, 1, 1024);
}

} // namespace phoenix::net
