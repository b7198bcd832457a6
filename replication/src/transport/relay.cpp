#include "transport/relay.hpp"

#include <phoenix/config.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/result.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include "transport/mesh_state.hpp"

#include <algorithm>
#include <ranges>
#include <system_error>
#include <utility>

namespace phoenix::replication {

namespace {

/// The bytes that all splices copy in one turn of the loop, and the backlog at which a splice waits for the kernel.
constexpr std::size_t spliced_bytes_a_turn = 256UL * 1024;
constexpr std::size_t spliced_backlog_max = 64UL * 1024;

} // namespace

relay::relay(mesh_state& state) noexcept : state_(state), budget_(state.loop, spliced_bytes_a_turn) {}

bool relay::has_room_for(node_id first, node_id second) const noexcept {
    const bool are_guests = codec::is_guest(first) && codec::is_guest(second);
    return splices_.size() < state_.options.splices_max / (are_guests ? 2 : 1);
}

relay::offer relay::open(node_id first, node_id second) {
    PHOENIX_ASSERT(has_room_for(first, second), "the number of splices stays within its limit",
                   splices_.size());
    const auto added = std::make_shared<splice>();
    added->ends = {first, second};
    for (digest256& each : added->tickets) {
        state_.loop.random_bytes(each);
    }
    splices_.push_back(added);
    std::size_t of_pair = 0;
    for (const auto& each : std::views::reverse(splices_)) {
        if (std::ranges::is_permutation(each->ends, added->ends) && ++of_pair > splices_of_pair_max) {
            each->is_closed.set();
        }
    }
    return {added->tickets, run(added)};
}

bool relay::expects_tickets() const noexcept {
    return std::ranges::any_of(splices_, [](const auto& each) { return !each->is_joined.is_set(); });
}

bool relay::redeem(const digest256& ticket, net::stream& socket) noexcept {
    for (const auto& each : splices_) {
        for (std::size_t end = 0; end < 2; ++end) {
            if (!each->sockets[end] && equal_in_constant_time(ticket, each->tickets[end])) {
                each->sockets[end].emplace(std::move(socket));
                if (each->sockets[1 - end]) {
                    each->is_joined.set();
                }
                return true;
            }
        }
    }
    return false;
}

void relay::close(node_id end) noexcept {
    for (const auto& each : splices_) {
        if (each->ends[0] == end || each->ends[1] == end) {
            each->is_closed.set();
        }
    }
}

std::vector<std::array<node_id, 2>> relay::joined_ends() const {
    std::vector<std::array<node_id, 2>> found;
    for (const auto& each : splices_) {
        if (each->is_joined.is_set()) {
            found.push_back({std::ranges::min(each->ends), std::ranges::max(each->ends)});
        }
    }
    return found;
}

net::task<> relay::run(std::shared_ptr<splice> which) {
    const scope_exit remove([&] { splices_.remove(which); });
    try {
        co_await net::when_any(serve(which.get()), which->is_closed.wait());
    } catch (const std::system_error& e) {
        // The two ends notice and report the loss of their link.
        if (e.code() == net::errc::canceled) {
            throw;
        }
    }
}

net::task<> relay::serve(splice* which) {
    co_await net::with_deadline(which->is_joined.wait(), state_.options.connect_deadline);
    ++state_.counters.relaying;
    const scope_exit ended([this] { --state_.counters.relaying; });
    co_await net::when_any(copy(which, 0), copy(which, 1), until_idle(which));
}

net::task<> relay::copy(splice* which, std::size_t from) {
    net::stream& source = *which->sockets[from];
    net::stream& target = *which->sockets[1 - from];
    for (;;) {
        const std::span<const std::byte> data = co_await source.read_some();
        if (data.empty()) {
            co_return;
        }
        which->copied_bytes += data.size();
        co_await target.write(data);
        if (target.queued_bytes() >= spliced_backlog_max) {
            co_await target.flush();
        }
        if (budget_.spend(data.size())) {
            co_await net::next_turn();
        }
    }
}

net::task<> relay::until_idle(const splice* which) {
    // Sessions send pings. So both ends have given up by now, but may be unable to say so.
    for (std::optional<std::uint64_t> before;
         std::exchange(before, which->copied_bytes) != which->copied_bytes;) {
        co_await net::sleep_for(state_.options.silence_max);
        co_await net::sleep_for(state_.options.silence_max);
    }
}

} // namespace phoenix::replication
