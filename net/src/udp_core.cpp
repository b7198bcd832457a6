#include <phoenix/net/detail/udp_core.hpp>

#include <phoenix/net/error.hpp>

#include "kernel/address.hpp"
#include "kernel/op_awaiter.hpp"

#include <algorithm>
#include <cerrno>
#include <utility>

namespace phoenix::net::detail {

udp_core::udp_core(loop& owner, handle& socket, const udp_options& options)
    : bound_source(owner, socket), options_(options), receive_(*this, socket) {
    receive_.bound = unmapped(owner.backend().local_endpoint(socket));
    // An odd number of cache lines, so that the beginnings of the buffers do not compete for the same cache sets.
    constexpr std::size_t line = 64;
    const std::size_t stride = ((options.datagram_bytes_max + line - 1) / line | 1) * line;
    memory_ = std::make_unique_for_overwrite<std::byte[]>(stride * datagram_batch);
    for (std::size_t i = 0; i < datagram_batch; ++i) {
        receive_.buffers[i] = std::span(memory_.get() + i * stride, options.datagram_bytes_max);
    }
}

void udp_core::set_membership(const endpoint& group, bool joins) {
    loop_.backend().set_membership(socket(), group, options_.multicast_interface, joins);
    std::erase(receive_.groups, group);
    if (joins) {
        receive_.groups.push_back(group);
    }
}

failure udp_core::take_failure() noexcept {
    return {result_error(std::exchange(failure_, 0)), "receive a datagram"};
}

std::span<const datagram> udp_core::take(std::size_t most) {
    if (has_failed()) {
        take_failure().raise();
    }
    // Each datagram counts as an await. Otherwise, a flood would make a turn of the loop 32 times as long.
    const std::size_t wanted = std::min(most, unread_.size());
    std::size_t counted = 1;
    while (counted < wanted && loop_.take_inline_budget()) {
        ++counted;
    }
    // Overdue timers wait for several rounds, so a flood must not get a whole batch in each.
    const std::span<const datagram> taken = unread_.first(loop_.has_overdue_timers() ? counted : wanted);
    unread_ = unread_.subspan(taken.size());
    return taken;
}

void udp_core::request_more() noexcept {
    if (can_request()) {
        submit(receive_);
    }
}

void udp_core::take_result(const op& ended) noexcept {
    if (ended.result >= 0) {
        unread_ = std::span(receive_.received).first(static_cast<std::size_t>(ended.result));
    } else if (ended.result != -ECANCELED && ended.result != -EAGAIN && ended.result != -EINTR) {
        failure_ = ended.result;
    }
}

} // namespace phoenix::net::detail
