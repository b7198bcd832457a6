#include <phoenix/net/detail/stream_receiver.hpp>

#include <phoenix/net/detail/stream_core.hpp>
#include <phoenix/net/error.hpp>

#include "kernel/op_awaiter.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <new>
#include <utility>

namespace phoenix::net::detail {

namespace {

// Receiving is paused once this many buffers are queued.
constexpr std::uint32_t most_queued_buffers = 8;

// Size of a stream's own buffer while little data arrives.
constexpr std::size_t small_own_buffer_bytes = 1024;

// The stream returns to its small buffer after this many consecutive receives that would have fitted into it.
constexpr std::uint8_t short_receives_to_shrink = 8;

// A stream that has received in bulk borrows buffers again after this many consecutive receives that did not fill its own.
constexpr std::uint8_t short_receives_to_borrow = 3;

} // namespace

stream_receiver::stream_receiver(stream_core& core, loop& owner, handle& source) noexcept
    : arrival_source(owner), core_(core), stream_(*this, source, &arrived), once_(*this, source) {}

bool stream_receiver::next_data() {
    if (!unread_.empty()) {
        return true;
    }
    release_current();
    if (own_received_ != 0) {
        unread_ = std::span<const std::byte>(own_buffer_, own_received_);
        own_received_ = 0;
        return true;
    }
    if (first_ != nullptr) {
        current_ = &pop_buffer();
        unread_ = std::span<const std::byte>(current_->data, current_->size);
        return true;
    }
    throw_if_failed();
    return false;
}

void stream_receiver::throw_if_failed() const {
    if (end_ == end_kind::failed) {
        throw_error(result_error(failure_), "receive");
    }
}

failure stream_receiver::take_failure() noexcept {
    release_current();
    return {result_error(failure_), "receive"};
}

lent_buffer& stream_receiver::pop_buffer() noexcept {
    PHOENIX_ASSERT(queued_ > 0, "the number of queued buffers matches their list", queued_);
    lent_buffer& buffer = *first_;
    first_ = buffer.next;
    --queued_;
    queued_bytes_ -= buffer.size;
    return buffer;
}

std::span<const std::byte> stream_receiver::take() {
    if (!next_data()) {
        return {};
    }
    return std::exchange(unread_, std::span<const std::byte>());
}

std::size_t stream_receiver::take_into(std::span<std::byte> out) {
    if (!next_data()) {
        return 0;
    }
    const std::size_t taken = std::min(out.size(), unread_.size());
    std::memcpy(out.data(), unread_.data(), taken);
    unread_ = unread_.subspan(taken);
    return taken;
}

void stream_receiver::put_back(std::span<const std::byte> data) noexcept {
    PHOENIX_ASSERT(unread_.empty(), "bytes are put back before later ones are read", unread_.size());
    std::unique_ptr<std::byte[]> copy(new (std::nothrow) std::byte[data.size()]);
    if (copy == nullptr) {
        stop(std::error_code());
        end_ = end_kind::failed;
        failure_ = -ENOMEM;
        return;
    }
    // `data` may be a part of the current buffer.
    std::ranges::copy(data, copy.get());
    release_current();
    returned_ = std::move(copy);
    unread_ = std::span<const std::byte>(returned_.get(), data.size());
}

void stream_receiver::release_current() noexcept {
    returned_.reset();
    if (current_ != nullptr) {
        loop_.backend().give_back(*std::exchange(current_, nullptr));
    }
}

void stream_receiver::wait_was_cancelled() noexcept {
    // An operation in progress would keep Asio's io_context::run() from returning. Cancelling it loses no data.
    if (!once_.is_settled()) {
        cancel_operation();
    }
}

bool stream_receiver::is_full() const noexcept {
    return queued_ >= most_queued_buffers || (avoids_lending_ && !stream_.is_settled());
}

void stream_receiver::finish_if_done() noexcept {
    core_.finish_if_done();
}

void stream_receiver::request_more() noexcept {
    // The reader has finished with the data that it took before.
    release_current();
    if (!can_request() || end_ != end_kind::open) {
        return;
    }
    // Asio reads at the submission, and the thread may then stand still, so even a short result can leave input. Not so
    // within one turn: otherwise, overdue timers would wait for each further answer of a quick peer.
    const auto turn = static_cast<std::uint32_t>(loop_.statistics().turns);
    if (std::exchange(has_left_input_, false) || turn != requested_in_turn_) {
        loop_.expect_input();
    }
    requested_in_turn_ = turn;
    driver& backend = loop_.backend();
    if (backend.capabilities().recv_stream && backend.can_lend() && !avoids_lending_) {
        drop_own_buffer();
        has_borrowed_ = false;
        submit(stream_);
        return;
    }
    use_own_buffer(own_was_filled_);
    once_.buffer = std::span<std::byte>(own_buffer_, own_is_large_ ? loop_.options().write_block_bytes
                                                                   : small_own_buffer_bytes);
    submit(once_);
}

void stream_receiver::take_result(const op& ended) noexcept {
    if (is_stopped()) {
        drop_own_buffer();
    } else if (ended.kind == op_kind::recv) {
        has_left_input_ |= std::cmp_equal(ended.result, once_.buffer.size());
        note_received(ended.result);
    } else {
        has_left_input_ = true;
        // If other streams took the free buffers, they would probably do so again.
        avoids_lending_ |= ended.result == -ENOBUFS && !has_borrowed_;
        note_end(ended.result);
    }
}

void stream_receiver::use_own_buffer(bool large) {
    if (own_buffer_ != nullptr && own_is_large_ == large) {
        return;
    }
    drop_own_buffer();
    own_is_large_ = large;
    own_buffer_ =
        large ? loop_.take_write_block() : static_cast<std::byte*>(frame_allocate(small_own_buffer_bytes));
}

void stream_receiver::drop_own_buffer() noexcept {
    if (own_buffer_ == nullptr) {
        return;
    }
    if (own_is_large_) {
        loop_.give_write_block(own_buffer_);
    } else {
        frame_deallocate(own_buffer_, small_own_buffer_bytes);
    }
    own_buffer_ = nullptr;
}

void stream_receiver::note_received(int result) noexcept {
    if (result <= 0) {
        note_end(result);
        return;
    }
    own_received_ = static_cast<std::uint32_t>(result);
    if (avoids_lending_) {
        // One short receive proves nothing: TCP often refills a busy socket only once it is empty.
        const bool is_filled = own_received_ == once_.buffer.size();
        short_receives_ = is_filled ? 0 : static_cast<std::uint8_t>(short_receives_ + 1);
        avoids_lending_ = is_filled || (own_is_large_ && short_receives_ < short_receives_to_borrow);
        own_was_filled_ = avoids_lending_;
    } else if (own_received_ > small_own_buffer_bytes) {
        short_receives_ = 0;
    } else if (own_is_large_) {
        own_was_filled_ = ++short_receives_ < short_receives_to_shrink;
    } else {
        own_was_filled_ = own_received_ == small_own_buffer_bytes;
        short_receives_ = 0;
    }
}

void stream_receiver::note_end(int result) noexcept {
    // These results do not end the stream. They mean that the receive was paused, was interrupted or had no buffer.
    if (result > 0 || result == -ECANCELED || result == -ENOBUFS || result == -EINTR) {
        return;
    }
    if (result == 0) {
        // The kernel reports a broken connection only once. If a send has consumed the error, every later receive
        // reports a normal end of the stream, although data may be missing. So the sender's error is used.
        result = core_.sender().broken_by();
    }
    end_ = result == 0 ? end_kind::end_of_stream : end_kind::failed;
    failure_ = result;
}

void stream_receiver::arrived(recv_stream_op& self, lent_buffer& buffer) noexcept {
    auto& here = static_cast<stream_receiver&>(static_cast<own<recv_stream_op>&>(self).source);
    if (here.drops_input_) {
        here.has_dropped_input_ = true;
        here.loop_.backend().give_back(buffer);
        return;
    }
    buffer.next = nullptr;
    (here.first_ != nullptr ? here.last_->next : here.first_) = &buffer;
    here.last_ = &buffer;
    ++here.queued_;
    here.queued_bytes_ += buffer.size;
    here.has_borrowed_ = true;
    if (here.queued_bytes_ > here.loop_.options().write_block_bytes) [[unlikely]] {
        here.avoids_lending_ = here.own_was_filled_ = true;
        here.short_receives_ = 0;
    }
    here.has_arrived();
}

void stream_receiver::drop_received() noexcept {
    drops_input_ = true;
    has_dropped_input_ |= !unread_.empty() || own_received_ != 0 || first_ != nullptr;
    unread_ = {};
    own_received_ = 0;
    release_current();
    while (first_ != nullptr) {
        loop_.backend().give_back(pop_buffer());
    }
}

void stream_receiver::discard() noexcept {
    dismiss_waiter(make_error_code(errc::closed));
    drop_received();
    while (can_request() && !has_ended() && loop_.backend().runs_here()) {
        request_more();
        drop_received();
    }
}

void stream_receiver::interrupt() noexcept {
    dismiss_waiter(make_error_code(errc::closed));
    cancel_operation();
}

void stream_receiver::stop(std::error_code reason) noexcept {
    stop_waiter(reason);
    drop_received();
    if (is_settled()) {
        drop_own_buffer();
    } else {
        cancel_operation();
    }
}

} // namespace phoenix::net::detail
