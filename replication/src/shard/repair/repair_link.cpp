#include "shard/repair/repair_link.hpp"

#include <phoenix/net/error.hpp>
#include <phoenix/net/turn_budget.hpp>

#include <exception>
#include <limits>

namespace phoenix::replication {

bool shared_index::update(std::uint64_t changes) {
    if (spent_turn == loop.statistics().turns) {
        return index.update(0, changes);
    }
    net::background_slice time = index.background();
    const bool is_done = index.update(time, changes);
    if (!is_done) {
        spent_turn = loop.statistics().turns;
    }
    return is_done;
}

std::uint64_t repair_link::last_settled() const noexcept {
    // Others get no batches, so no copy can overtake one.
    if (!is_member_) {
        return std::numeric_limits<std::uint64_t>::max();
    }
    return context_.history.last_change_at(context_.others.peers().find(peer_));
}

std::optional<std::uint64_t> repair_link::shared_watermark() const noexcept {
    const change_history& history = context_.history;
    return history.has_watermark(context_.others.peers().find(peer_))
               ? std::optional(history.watermark_revision())
               : std::nullopt;
}

net::task<> repair_link::supervise(net::task<> work) {
    try {
        co_await std::move(work);
    } catch (const std::exception& e) {
        if (!net::loop::is_cancellation(std::current_exception())) {
            close();
            context_.out.fail(id_, e.what(), true);
        }
    }
    stop_timing();
    context_.request_tick();
}

net::task<> repair_link::until_hashed() {
    const change_signal::condition may_go_on = [this] {
        return is_closed_ || !is_member_ || context_.is_hashed;
    };
    for (;;) {
        co_await changed_.until(may_go_on);
        if (is_closed_) {
            net::throw_error(net::errc::canceled, "the link has closed");
        }
        resumed_ = context_.loop.backend().now();
        // Members compare the hashes of the round. But objects that were erased since then have changed the tree.
        net::background_slice time = index().background();
        if (is_member_ ? index().update_tree(time) : index_->update(changes_)) {
            co_return;
        }
        stop_timing();
        co_await net::next_turn();
    }
}

net::task<> repair_link::until(change_signal::condition holds, net::monotonic_time deadline) {
    const change_signal::condition may_go_on = [this, &holds] {
        return is_closed_ || holds();
    };
    stop_timing();
    co_await changed_.until(may_go_on, deadline);
    co_await until_hashed();
}

net::task<> repair_link::pause(net::nanoseconds time) {
    const change_signal::condition never = [] {
        return false;
    };
    const net::monotonic_time end = net::later(context_.loop.now(), time);
    stop_timing();
    co_await net::next_turn();
    co_await until(never, end);
}

void repair_link::stop_timing() noexcept {
    // loop::now() does not advance during a turn of the loop, so the time is read from the backend.
    if (const auto resumed = std::exchange(resumed_, std::nullopt)) {
        context_.busy += context_.loop.backend().now() - *resumed;
    }
}

} // namespace phoenix::replication
