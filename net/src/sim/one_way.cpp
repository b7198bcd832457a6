#include "sim/one_way.hpp"

#include "sim/connection.hpp"
#include "sim/world_core.hpp"

#include <algorithm>
#include <cerrno>
#include <utility>

namespace phoenix::net::sim {

one_way::one_way(world_core& around, node_number from, node_number to, std::uint64_t connection,
                 std::weak_ptr<connection_end> sender, std::weak_ptr<connection_end> receiver,
                 nanoseconds timeout)
    : around_(around), from_(from), to_(to), connection_(connection), here_(around.at_machine(from)),
      there_(around.at_machine(to)), way_(around.link_between(from, to)),
      way_back_(around.link_between(to, from)), sender_(std::move(sender)), receiver_(std::move(receiver)),
      timeout_(timeout), power_losses_(here_.power_losses.size()),
      power_losses_there_(there_.power_losses.size()) {}

bool one_way::is_answered() const noexcept {
    return !is_silent_ && way_.is_open() && way_back_.is_open() && there_.has_power;
}

bool one_way::was_forgotten() const noexcept {
    return power_losses_there_ != there_.power_losses.size();
}

std::size_t one_way::bytes_in_flight() const noexcept {
    std::size_t bytes = 0;
    for (const message& each : messages_) {
        bytes += each.what.what == parcel::kind::end ? 1 : each.what.data.size();
    }
    return bytes;
}

bool one_way::has_lost_power() const noexcept {
    return power_losses_ != here_.power_losses.size();
}

void one_way::send(parcel what, if_gone answer) {
    const std::size_t bytes = what.data.size();
    // Due times are at least a nanosecond apart, which keeps messages in order.
    last_due_ = std::max(around_.due_over(from_, to_, bytes), last_due_ + nanoseconds(1));
    const bool is_told = bytes > 0 && connection_ != 0 && around_.keeps_journal();
    messages_.push_back({.what = std::move(what),
                         .answer = answer,
                         .due = last_due_,
                         .number = is_told ? around_.number_message() : 0,
                         .sent = around_.now(),
                         .left = std::max(way_.free_at, around_.now())});
    tell(happening::sent, messages_.back());
    if (stands_still_) {
        bound_wait();
    } else if (!is_expected_) {
        expect_first(last_due_);
    }
}

void one_way::tell(happening what, const message& which) {
    if (which.number != 0) {
        around_.tell({.what = what,
                      .node = from_,
                      .peer = to_,
                      .number = which.number,
                      .bytes = which.what.data.size(),
                      .connection = connection_,
                      .duration = around_.now() - which.sent});
    }
}

void one_way::drop() {
    for (const message& each : std::exchange(messages_, {})) {
        tell(happening::lost, each);
    }
}

void one_way::drop_unsent() {
    const monotonic_time now = around_.now();
    while (!messages_.empty()) {
        message& last = messages_.back();
        std::vector<std::byte>& data = last.what.data;
        const nanoseconds takes = around_.time_to_send(data.size());
        if (last.left <= now) {
            break;
        }
        const nanoseconds under_way = now - (last.left - takes);
        const std::size_t sent = under_way <= nanoseconds(0) ? 0 : around_.bytes_sent_in(under_way);
        const nanoseconds saved = around_.time_to_send(data.size() - sent);
        way_.free_at -= saved;
        if (sent > 0) {
            data.resize(sent);
            last.due -= saved;
            break;
        }
        tell(happening::lost, last);
        messages_.pop_back();
    }
    last_due_ = messages_.empty() ? now : messages_.back().due;
    if (is_expected_) {
        is_expected_ = false;
        ++expectations_;
        if (!messages_.empty()) {
            expect_first(std::max(messages_.front().due, now + nanoseconds(1)));
        }
    }
}

void one_way::expect_first(monotonic_time when) {
    is_expected_ = true;
    around_.at(when, [self = shared_from_this(), number = ++expectations_] {
        if (self->expectations_ == number) {
            self->is_expected_ = false;
            self->arrive();
        }
    });
}

void one_way::arrive() {
    if (messages_.empty()) {
        return;
    }
    if (has_lost_power() && messages_.front().left > here_.power_losses[power_losses_]) {
        // The message had not left the machine when its power was lost.
        drop();
        return;
    }
    if (is_silent_ || !way_.is_open() || !there_.has_power) {
        stand_still(way_);
        return;
    }
    if (!way_back_.is_open() && asks_for_reset(messages_.front())) {
        stand_still(way_back_);
        return;
    }
    message arrived = std::move(messages_.front());
    messages_.pop_front();
    if (!messages_.empty()) {
        expect_first(std::max(messages_.front().due, around_.now() + nanoseconds(1)));
    }
    deliver(std::move(arrived));
}

bool one_way::asks_for_reset(const message& arrived) const noexcept {
    return receiver_.expired() && (arrived.answer == if_gone::reset ||
                                   (arrived.answer == if_gone::reset_if_forgotten && was_forgotten()));
}

void one_way::deliver(message arrived) {
    around_.count_message(from_, to_, arrived.what.data.size());
    const bool is_reset = asks_for_reset(arrived);
    const std::shared_ptr<connection_end> here = receiver_.lock();
    tell(here != nullptr && here->is_read() ? happening::arrived : happening::lost, arrived);
    if (here != nullptr) {
        if (arrived.answer != if_gone::nothing) {
            expect_acknowledgement();
        }
        here->take(std::move(arrived.what));
    } else if (is_reset) {
        around_.at(around_.due_over(to_, from_, 0), [sender = sender_] {
            if (const std::shared_ptr<connection_end> alive = sender.lock()) {
                alive->reset_arrives();
            }
        });
    }
}

void one_way::stand_still(link& closed) {
    way_.loses |= !there_.has_power;
    stands_still_ = true;
    lacks_answer_ = &closed != &way_;
    ++stops_;
    if (!is_silent_) {
        if (closed.waiting.empty()) {
            closed.stands_since = around_.now();
        }
        closed.waiting.push_back(shared_from_this());
    }
    is_bounded_ = false;
    bound_wait();
}

void one_way::bound_wait() {
    // Messages of kind `room` and `reset` are not acknowledged.
    const auto is_acknowledged = [](const message& each) {
        return each.answer != if_gone::nothing;
    };
    if (is_bounded_ || std::ranges::none_of(messages_, is_acknowledged)) {
        return;
    }
    is_bounded_ = true;
    around_.at(around_.now() + timeout_, [weak = weak_from_this(), stop = stops_] {
        const std::shared_ptr<one_way> self = weak.lock();
        if (self != nullptr && self->stands_still_ && self->stops_ == stop) {
            self->give_up();
        }
    });
}

void one_way::expect_acknowledgement() {
    if (way_back_.is_open() || unacknowledged_since_ == way_back_.openings) {
        return;
    }
    unacknowledged_since_ = way_back_.openings;
    around_.at(around_.now() + timeout_, [weak = weak_from_this(), since = way_back_.openings] {
        const std::shared_ptr<one_way> self = weak.lock();
        if (self != nullptr && self->way_back_.openings == since) {
            self->give_up();
        }
    });
}

void one_way::give_up() {
    drop();
    if (const std::shared_ptr<connection_end> sender = sender_.lock()) {
        sender->fail(-ETIMEDOUT);
    }
}

void one_way::try_again() {
    if (is_silent_) {
        return;
    }
    stands_still_ = false;
    if (has_lost_power() || (!retries_ && way_.loses)) {
        drop();
    }
    if (!messages_.empty()) {
        expect_first(around_.now() + (lacks_answer_ ? around_.delay_after_opening(to_, from_)
                                                    : around_.delay_after_opening(from_, to_)));
    }
}

} // namespace phoenix::net::sim
