#include "kernel/poll_set.hpp"

#include <phoenix/net/loop.hpp>

#include <algorithm>
#include <array>
#include <cerrno>
#include <new>
#include <span>

#include <poll.h>
#include <sys/epoll.h>

namespace phoenix::net::detail {

namespace {

constexpr std::uint32_t both_directions = EPOLLIN | EPOLLOUT;

} // namespace

int poll_set::add(poll_op& operation) noexcept {
    const int descriptor = operation.descriptor;
    pollfd asked{.fd = descriptor, .events = operation.events, .revents = 0};
    // This also answers for regular files, which epoll refuses.
    if (::poll(&asked, 1, 0) > 0) {
        return (asked.revents & POLLNVAL) != 0 ? -EBADF : 0;
    }
    try {
        watched_.resize(std::max(watched_.size(), static_cast<std::size_t>(descriptor) + 1));
        watched_[descriptor].waits.push_back(&operation);
    } catch (const std::bad_alloc&) {
        return -ENOMEM;
    }
    if (const int refusal = arm(descriptor); refusal != 0) {
        watched_[descriptor].waits.pop_back();
        return refusal;
    }
    ++size_;
    operation.state = op_state::in_flight;
    return -EAGAIN;
}

void poll_set::remove(poll_op& operation) noexcept {
    size_ -= std::erase(watched_[operation.descriptor].waits, &operation);
}

int poll_set::arm(int descriptor) noexcept {
    watched& entry = watched_[descriptor];
    const std::uint32_t generation = entry.generation + 1;
    epoll_event wanted{
        .events = EPOLLONESHOT,
        .data = {.u64 = std::uint64_t{generation} << 32 | static_cast<std::uint32_t>(descriptor)}};
    for (const poll_op* const each : entry.waits) {
        wanted.events |= static_cast<std::uint32_t>(each->events);
    }
    // A registration stays, disabled, from its event until its file is closed.
    if (::epoll_ctl(epoll_, EPOLL_CTL_MOD, descriptor, &wanted) != 0 &&
        ::epoll_ctl(epoll_, EPOLL_CTL_ADD, descriptor, &wanted) != 0) {
        // ENOSPC stands for `fs.epoll.max_user_watches`, but users would suspect a full disk.
        return errno == ENOSPC ? -ENOBUFS : -errno;
    }
    entry.generation = generation;
    return 0;
}

void poll_set::complete_ready(loop& owner) noexcept {
    std::array<epoll_event, 64> events;
    for (std::size_t count = events.size(); count == events.size() && !empty();) {
        count = std::max(::epoll_wait(epoll_, events.data(), events.size(), 0), 0);
        for (const epoll_event& each : std::span(events).first(count)) {
            const auto descriptor = static_cast<int>(each.data.u64 & UINT32_MAX);
            watched& entry = watched_[descriptor];
            if (each.data.u64 >> 32 != entry.generation) {
                continue;
            }
            complete(owner, entry, (each.events & (EPOLLERR | EPOLLHUP)) != 0 ? both_directions : each.events,
                     0);
            if (const int refusal = entry.waits.empty() ? 0 : arm(descriptor); refusal != 0) {
                complete(owner, entry, both_directions, refusal);
            }
        }
    }
}

void poll_set::fail_all(loop& owner, int result) noexcept {
    for (watched& entry : watched_) {
        complete(owner, entry, both_directions, result);
    }
}

void poll_set::complete(loop& owner, watched& entry, std::uint32_t events, int result) noexcept {
    size_ -= std::erase_if(entry.waits, [&](poll_op* each) {
        if ((static_cast<std::uint32_t>(each->events) & events) == 0) {
            return false;
        }
        each->result = result;
        owner.complete(*each);
        return true;
    });
}

} // namespace phoenix::net::detail
