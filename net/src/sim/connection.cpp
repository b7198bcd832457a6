#include "sim/connection.hpp"

#include <phoenix/net/error.hpp>

#include "sim/sim_driver.hpp"
#include "sim/world_core.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

namespace phoenix::net::sim {

connection_end::connection_end(sim_driver& owner, const endpoint& local, const endpoint& remote,
                               const stream_options& options) noexcept
    : local(local), remote(remote), owner_(owner),
      holds_(options.receive_buffer_bytes != 0 ? 2 * options.receive_buffer_bytes
                                               : owner.around().options().connection_bytes),
      options_(options) {}

nanoseconds connection_end::send_timeout() const noexcept {
    return options_.user_timeout.count() != 0 ? nanoseconds(options_.user_timeout)
                                              : owner_.around().options().retransmit_timeout;
}

void connection_end::join(connection_end& asking, connection_end& accepting) {
    world_core& all = asking.owner_.around();
    const node_number one = asking.owner_.number();
    const node_number other = accepting.owner_.number();
    const std::uint64_t number = one != other ? all.add_connection(asking.shared_from_this()) : 0;
    asking.number_ = number;
    asking.other_ = accepting.weak_from_this();
    asking.other_number_ = other;
    asking.out_ = std::make_shared<one_way>(all, one, other, number, asking.weak_from_this(), asking.other_,
                                            asking.send_timeout());
    asking.credit_ = accepting.holds_;
    accepting.number_ = number;
    accepting.other_ = asking.weak_from_this();
    accepting.other_number_ = one;
    accepting.out_ = std::make_shared<one_way>(all, other, one, number, accepting.weak_from_this(),
                                               accepting.other_, accepting.send_timeout());
    accepting.credit_ = asking.holds_;
    accepting.joined_ = true;
    asking.tell(happening::connected);
    asking.in_ = accepting.out_;
    accepting.in_ = asking.out_;
    asking.keep_alive();
    accepting.keep_alive();
}

// --- Keepalive, as described by tcp(7) for TCP_KEEPIDLE, TCP_KEEPINTVL and TCP_KEEPCNT.

void connection_end::keep_alive() {
    heard_ = owner_.around().now();
    probes_ = 0;
    ++watches_;
    if (options_.keepalive) {
        probe_after(options_.keepalive->idle);
    }
}

void connection_end::probe_after(nanoseconds time) {
    owner_.around().at(owner_.around().now() + time, [weak = weak_from_this(), watch = watches_] {
        const std::shared_ptr<connection_end> self = weak.lock();
        if (self != nullptr && self->is_read() && self->watches_ == watch) {
            self->probe();
        }
    });
}

void connection_end::probe() {
    const nanoseconds silent = owner_.around().now() - heard_;
    const keepalive_options& options = *options_.keepalive;
    if (out_->is_standing_still()) {
        // The kernel is retransmitting unacknowledged data, and these retransmissions serve as probes.
        return probe_after(options.idle);
    }
    if (silent < options.idle) {
        return probe_after(options.idle - silent);
    }
    const bool is_over = options_.user_timeout.count() != 0 ? probes_ > 0 && silent >= options_.user_timeout
                                                            : probes_ >= options.count;
    if (is_over) {
        return fail(-ETIMEDOUT);
    }
    if (!out_->is_answered()) {
        ++probes_;
        return probe_after(options.interval);
    }
    if (is_forgotten()) {
        return fail(-ECONNRESET);
    }
    keep_alive();
}

bool connection_end::is_forgotten() const noexcept {
    const std::shared_ptr<connection_end> other = other_.lock();
    // After a normal close, the other machine's kernel keeps the connection until all sent data has arrived.
    // `in_` expires at that moment.
    return out_->was_forgotten() || (other != nullptr ? other->has_failed() : in_.expired());
}

void connection_end::tell(happening what, std::string_view text) {
    world_core& all = owner_.around();
    const node_number here = owner_.number();
    if (!all.keeps_journal() || !all.at_machine(here).has_power) {
        return;
    }
    if (const node_number there = owner_.node_of(remote); there != here) {
        all.tell({.what = what, .node = here, .peer = there, .number = number_, .text = text});
    }
}

std::pair<node_number, node_number> connection_end::machines() const noexcept {
    return {owner_.number(), other_number_};
}

void connection_end::pass(parcel what, one_way::if_gone answer) {
    // The kernel still sends the data of a process that has ended, unless the machine has lost power.
    if (owner_.around().at_machine(owner_.number()).has_power) {
        out_->send(std::move(what), answer);
    }
}

int connection_end::receive(std::span<std::byte> into) {
    const std::span<const std::byte> waiting = unread();
    if (waiting.empty()) {
        return end_came_ ? 0 : failure_ != 0 ? std::exchange(untold_, 0) : -EAGAIN;
    }
    const std::size_t taken = owner_.part_to_read(std::min(into.size(), waiting.size()));
    std::memcpy(into.data(), waiting.data(), taken);
    read_ += taken;
    // Like a kernel, announces free buffer space only from time to time.
    room_untold_ += taken;
    if (room_untold_ >= holds_ / 4) {
        tell_room();
    }
    return static_cast<int>(taken);
}

void connection_end::tell_room() {
    if (room_untold_ > 0) {
        pass({.what = parcel::kind::room, .room = std::exchange(room_untold_, 0)}, one_way::if_gone::nothing);
    }
}

void connection_end::expect_room() {
    if (options_.user_timeout.count() == 0) {
        return;
    }
    world_core& all = owner_.around();
    const auto later = [&all, weak = weak_from_this(), rooms = rooms_](nanoseconds time, auto what) {
        all.at(all.now() + time, [weak, rooms, what] {
            const std::shared_ptr<connection_end> self = weak.lock();
            if (self != nullptr && self->credit_ == 0 && self->rooms_ == rooms) {
                what(*self);
            }
        });
    };
    const nanoseconds most = options_.user_timeout;
    later(most / 2, [](connection_end& self) {
        if (const std::shared_ptr<connection_end> other = self.other_.lock()) {
            other->tell_room();
        }
    });
    later(most, [](connection_end& self) { self.fail(-ETIMEDOUT); });
}

int connection_end::send(std::span<const iovec> pieces) {
    if (failure_ != 0) {
        const int untold = std::exchange(untold_, 0);
        return untold != 0 ? untold : -EPIPE;
    }
    if (!joined_) {
        return -ENOTCONN;
    }
    if (sending_ended_) {
        return -EPIPE;
    }
    std::size_t total = 0;
    for (const iovec& each : pieces) {
        total += each.iov_len;
    }
    if (total == 0) {
        return 0;
    }
    if (credit_ == 0) {
        return -EAGAIN;
    }
    const std::size_t sent = owner_.part_to_send(std::min(total, credit_));
    std::vector<std::byte> data;
    data.reserve(sent);
    for (const iovec& each : pieces) {
        const auto* const from = static_cast<const std::byte*>(each.iov_base);
        data.insert(data.end(), from, from + std::min(each.iov_len, sent - data.size()));
    }
    credit_ -= sent;
    if (credit_ == 0) {
        expect_room();
    }
    owner_.around().trace(data);
    pass({.what = parcel::kind::data, .data = std::move(data)}, one_way::if_gone::reset);
    return static_cast<int>(sent);
}

int connection_end::end_sending() {
    if (!joined_ || failure_ != 0) {
        return -ENOTCONN;
    }
    if (!sending_ended_) {
        sending_ended_ = true;
        pass({.what = parcel::kind::end}, one_way::if_gone::reset_if_forgotten);
    }
    return 0;
}

void connection_end::release(bool reset) {
    released_ = true;
    if (!joined_ || failure_ != 0) {
        return;
    }
    tell(happening::closed);
    // Like a kernel, resets the connection if received data was never read.
    if (reset || !unread().empty()) {
        out_->drop_unsent();
        pass({.what = parcel::kind::reset}, one_way::if_gone::nothing);
        out_->end_retries();
    } else {
        static_cast<void>(end_sending());
    }
    arrived_.clear();
    read_ = 0;
}

void connection_end::answer_request() {
    pass({.what = parcel::kind::answer}, one_way::if_gone::reset);
}

void connection_end::fall_silent() noexcept {
    out_->fall_silent();
    if (const std::shared_ptr<connection_end> other = other_.lock()) {
        other->out_->fall_silent();
    }
}

void connection_end::take(parcel arrived) {
    heard_ = owner_.around().now();
    probes_ = 0;
    switch (arrived.what) {
    case parcel::kind::answer:
        return answer_arrives();
    case parcel::kind::data:
        return data_arrives(std::move(arrived.data));
    case parcel::kind::end:
        return end_arrives();
    case parcel::kind::room:
        return room_arrives(arrived.room);
    case parcel::kind::reset:
        return reset_arrives();
    }
}

void connection_end::answer_arrives() {
    joined_ = true;
    if (connecting != nullptr) {
        owner_.complete(*std::exchange(connecting, nullptr), 0);
    }
}

void connection_end::data_arrives(std::vector<std::byte> data) {
    if (!is_read()) {
        // This side accepts no more data, so its kernel answers with a reset.
        pass({.what = parcel::kind::reset}, one_way::if_gone::nothing);
        return;
    }
    if (unread().empty()) {
        arrived_ = std::move(data);
    } else {
        arrived_.erase(arrived_.begin(), arrived_.begin() + static_cast<std::ptrdiff_t>(read_));
        arrived_.insert(arrived_.end(), data.begin(), data.end());
    }
    read_ = 0;
    wake_receiver();
}

void connection_end::end_arrives() {
    if (failure_ != 0) {
        return;
    }
    end_came_ = true;
    wake_receiver();
}

void connection_end::break_off() {
    const std::shared_ptr<connection_end> other = other_.lock();
    out_->drop();
    fail(-ECONNRESET);
    if (other != nullptr) {
        other->out_->drop();
        other->fail(-ECONNRESET);
    }
}

void connection_end::fail(int result) {
    if (failure_ == 0) {
        failure_ = result;
        // After the end of the peer's data, a reset is reported as a broken pipe.
        untold_ = end_came_ && result == -ECONNRESET ? -EPIPE : result;
        if (!released_) {
            tell(happening::broken, make_error(-result).message());
        }
    }
    // Only the first operation to complete gets the error. If a receive and a send both wait, the order is random.
    if (receiving != nullptr && sending != nullptr && owner_.around().random().below(2) == 0) {
        wake_sender();
    }
    wake_receiver();
    wake_sender();
    if (connecting != nullptr) {
        owner_.complete(*std::exchange(connecting, nullptr), result);
    }
}

void connection_end::room_arrives(std::size_t bytes) {
    credit_ += bytes;
    ++rooms_;
    wake_sender();
}

void connection_end::wake_receiver() {
    if (receiving != nullptr) {
        recv_op& waiting = *std::exchange(receiving, nullptr);
        owner_.complete_receive(waiting, receive(waiting.buffer));
    }
}

void connection_end::wake_sender() {
    if (sending != nullptr) {
        send_op& waiting = *std::exchange(sending, nullptr);
        owner_.complete(waiting, send(waiting.pieces));
    }
}

} // namespace phoenix::net::sim
