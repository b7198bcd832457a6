#include <phoenix/net/detail/stream_sender.hpp>

#include <phoenix/net/detail/stream_core.hpp>
#include <phoenix/net/error.hpp>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <new>
#include <utility>

namespace phoenix::net::detail {

// A header at the start of a write block. The data follows it.
class stream_sender::block final : public output_segment {
public:
    static block& create(loop& owner) {
        return *::new (static_cast<void*>(owner.take_write_block())) block();
    }

    static void destroy(block& item, loop& owner) noexcept {
        item.~block();
        owner.give_write_block(reinterpret_cast<std::byte*>(&item));
    }

    [[nodiscard]] std::byte* bytes() noexcept { return reinterpret_cast<std::byte*>(this) + sizeof(block); }

    [[nodiscard]] static std::size_t capacity(const loop& owner) noexcept {
        return owner.options().write_block_bytes - sizeof(block);
    }

private:
    block() noexcept : output_segment(true) {}

    ~block() = default;
};

stream_sender::stream_sender(stream_core& core, loop& owner, handle& target, std::size_t limit_bytes) noexcept
    : core_(core), loop_(owner), limit_bytes_(limit_bytes), send_(*this), gather_(*this) {
    send_.target = &target;
}

stream_sender::~stream_sender() {
    PHOENIX_ASSERT(empty(), "a stream was destroyed before its output was sent or dropped", copied_bytes_,
                   direct_writers_);
    PHOENIX_ASSERT(!scheduled_, "a stream was destroyed while the loop still referred to it");
}

bool stream_sender::try_copy_slow(std::span<const std::byte> data) {
    loop_.assert_here();
    count_copied();
    if (closed_ || error_) {
        return false;
    }
    // Accepts an empty write even if copy() has filled the queue beyond its limit. Otherwise, the caller would
    // queue a direct write of 0 bytes.
    if (data.empty()) {
        return true;
    }
    if (data.size() > block::capacity(loop_) / 4 || copied_bytes_ + data.size() > limit_bytes_) {
        return false;
    }
    append_copy(data);
    PHOENIX_ASSERT(copied_bytes_ <= limit_bytes_, "copied output stays within the stream's limit",
                   copied_bytes_, limit_bytes_);
    return true;
}

void stream_sender::copy(std::span<const std::byte> data) {
    loop_.assert_here();
    count_copied();
    while (can_send() && !data.empty()) {
        const std::size_t part = std::min(data.size(), block::capacity(loop_));
        append_copy(data.first(part));
        data = data.subspan(part);
    }
}

void stream_sender::append_copy(std::span<const std::byte> data) {
    const std::size_t head = std::min(static_cast<std::size_t>(block_end_ - cursor_), data.size());
    // Allocates first, since a write must be queued completely or not at all.
    block* const added = head < data.size() ? &block::create(loop_) : nullptr;
    if (head > 0) {
        std::memcpy(cursor_, data.data(), head);
        cursor_ += head;
        count_copied();
        data = data.subspan(head);
    }
    if (added != nullptr) {
        added->data_ = added->bytes();
        append_segment(*added);
        cursor_ = counted_ = added->bytes();
        block_end_ = cursor_ + block::capacity(loop_);
        std::memcpy(cursor_, data.data(), data.size());
        cursor_ += data.size();
        count_copied();
    }
    PHOENIX_ASSERT(cursor_ <= block_end_, "a copied write fits its block", cursor_ - block_end_);
    const std::size_t below_limit = limit_bytes_ - std::min(limit_bytes_, copied_bytes_);
    room_end_ = cursor_ + std::min(static_cast<std::size_t>(block_end_ - cursor_), below_limit);
    schedule();
}

void stream_sender::append_segment(output_segment& added) noexcept {
    (last_ != nullptr ? last_->next_ : first_) = &added;
    last_ = &added;
}

void stream_sender::append(direct_write& writer) noexcept {
    count_copied();
    writer.output_segment::data_ = writer.direct_write::data_.data();
    writer.size_ = writer.direct_write::data_.size();
    append_segment(writer);
    cut_tail();
    ++direct_writers_;
    expedite();
    schedule();
}

void stream_sender::cancel(direct_write& writer) noexcept {
    count_copied();
    writer.cancel_wanted_ = true;
    if (!send_.is_settled()) {
        const output_segment* in_flight = first_;
        for (std::uint32_t i = 0; i < pieces_in_flight_; ++i, in_flight = in_flight->next_) {
            if (in_flight == &writer) {
                // The kernel is still using this writer's data, so the writer must wait until the send has ended.
                cancel_wanted_ = true;
                loop_.cancel(send_);
                return;
            }
        }
    }
    drop_cancelled();
    core_.finish_if_done();
}

void stream_sender::expedite() noexcept {
    if (!send_.is_settled() && send_.eager) {
        loop_.do_not_wait();
    }
}

void stream_sender::close() noexcept {
    count_copied();
    closed_ = true;
    cut_tail();
    expedite();
}

void stream_sender::abort(std::error_code reason) noexcept {
    count_copied();
    closed_ = true;
    cut_tail();
    if (!error_) {
        error_ = reason;
    }
    if (send_.is_settled()) {
        fail(error_);
    } else {
        loop_.cancel(send_);
    }
}

void stream_sender::gather(runnable& self) noexcept {
    stream_sender& here = static_cast<gather_part&>(self).owner;
    here.scheduled_ = false;
    here.count_copied();
    PHOENIX_ASSERT(here.cursor_ <= here.room_end_ && here.room_end_ <= here.block_end_,
                   "the space for the next write lies within its block", here.room_end_ - here.cursor_,
                   here.block_end_ - here.room_end_);
    here.room_end_ = here.cursor_;
    if (here.send_.is_settled()) {
        if (!here.empty()) {
            here.submit(true);
        }
    } else {
        // New output must wait until the send in flight has ended. The completion of an eager send does not wake the
        // loop, so in that case the next turn must not sleep.
        here.expedite();
    }
    here.core_.finish_if_done();
}

void stream_sender::submit(bool may_be_eager) noexcept {
    count_copied();
    bool eager = may_be_eager;
    for (;;) {
        std::uint32_t count = 0;
        std::size_t total = 0;
        for (const output_segment* each = first_; each != nullptr && count < most_pieces;
             each = each->next_) {
            // The const_cast is safe: the kernel only reads the data.
            const std::size_t size = std::min(each->size_, most_bytes_a_send - total);
            pieces_[count] = iovec{const_cast<std::byte*>(each->data_), size};
            total += size;
            ++count;
            if (total == most_bytes_a_send) {
                break;
            }
        }
        PHOENIX_ASSERT(total > 0, "a send has at least one byte", total, +count);
        pieces_in_flight_ = count;
        send_.pieces = std::span<iovec>(pieces_, count);
        send_.total_bytes = total;
        // The result of an eager send may be reported late. So a send is not eager if a coroutine waits for it, or if
        // the stream is closing.
        send_.eager = eager && !closed_ && direct_writers_ == 0 && flushers_.empty();
        send_.state = op_state::idle;
        if (!loop_.submit(send_)) {
            return;
        }
        const bool was_short = send_.result >= 0 && static_cast<std::size_t>(send_.result) < total;
        note_sent(send_.result);
        if (empty() || error_) {
            return;
        }
        eager = may_be_eager && !was_short && send_.result >= 0;
    }
}

void stream_sender::sent(runnable& self) noexcept {
    stream_sender& here = static_cast<send_part&>(self).owner;
    const int result = here.send_.result;
    const bool was_short = result < 0 || static_cast<std::size_t>(result) < here.send_.total_bytes;
    here.note_sent(result);
    if (!here.empty() && !here.error_) {
        if (was_short) {
            here.submit(false);
        } else {
            here.schedule();
        }
    }
    here.core_.finish_if_done();
}

void stream_sender::note_sent(int result) noexcept {
    count_copied();
    pieces_in_flight_ = 0;
    PHOENIX_ASSERT(result < 0 || static_cast<std::size_t>(result) <= send_.total_bytes,
                   "the kernel takes at most the bytes that it was given", result, send_.total_bytes);
    if (result > 0) {
        sent_bytes_ += static_cast<std::size_t>(result);
        consume(static_cast<std::size_t>(result));
    }
    const bool is_failure = result < 0 && result != -EAGAIN && result != -ECANCELED && result != -EINTR;
    if (is_failure && result != -EPIPE) {
        broken_by_ = result;
    }
    if (error_) {
        fail(error_);
        return;
    }
    if (is_failure) {
        fail(make_error(-result));
        return;
    }
    if (cancel_wanted_) {
        cancel_wanted_ = false;
        drop_cancelled();
    }
    if (empty()) {
        wake_flushers();
    }
}

void stream_sender::consume(std::size_t bytes) noexcept {
    while (bytes > 0) {
        PHOENIX_ASSERT(first_ != nullptr, "only queued bytes are sent", bytes);
        output_segment& segment = *first_;
        const std::size_t taken = std::min(bytes, segment.size_);
        segment.data_ += taken;
        segment.size_ -= taken;
        bytes -= taken;
        if (segment.is_block_) {
            copied_bytes_ -= taken;
        }
        first_is_partly_sent_ = segment.size_ > 0;
        if (segment.size_ == 0) {
            pop_first();
        }
    }
}

void stream_sender::pop_first() noexcept {
    output_segment& segment = *first_;
    first_ = segment.next_;
    if (first_ == nullptr) {
        PHOENIX_ASSERT(copied_bytes_ == 0, "the byte count of an empty output queue is 0", copied_bytes_);
        last_ = nullptr;
        cut_tail();
    }
    first_is_partly_sent_ = false;
    if (segment.is_block_) {
        block::destroy(static_cast<block&>(segment), loop_);
    } else {
        finish_writer(static_cast<direct_write&>(segment), std::error_code());
    }
}

void stream_sender::drop_cancelled() noexcept {
    output_segment* previous = nullptr;
    output_segment* each = first_;
    if (!send_.is_settled()) {
        // Segments in flight belong to the driver, and are checked when the send has ended.
        for (std::uint32_t i = 0; i < pieces_in_flight_; ++i) {
            previous = each;
            each = each->next_;
        }
    }
    while (each != nullptr) {
        output_segment* const following = each->next_;
        auto* const writer = each->is_block_ ? nullptr : static_cast<direct_write*>(each);
        if (writer == nullptr || !writer->cancel_wanted_) {
            previous = each;
            each = following;
            continue;
        }
        if (each == first_ && first_is_partly_sent_) {
            // The peer would take any later data for the rest of this write.
            fail(make_error_code(errc::closed));
            return;
        }
        (previous != nullptr ? previous->next_ : first_) = following;
        if (following == nullptr) {
            last_ = previous;
            cut_tail();
        }
        finish_writer(*writer, make_error_code(errc::canceled));
        each = following;
    }
    if (empty()) {
        wake_flushers();
    }
}

void stream_sender::fail(std::error_code reason) noexcept {
    error_ = reason;
    closed_ = true;
    while (first_ != nullptr) {
        output_segment& segment = *first_;
        first_ = segment.next_;
        if (segment.is_block_) {
            copied_bytes_ -= segment.size_;
            block::destroy(static_cast<block&>(segment), loop_);
        } else {
            auto& writer = static_cast<direct_write&>(segment);
            finish_writer(writer, writer.cancel_wanted_ ? make_error_code(errc::canceled) : reason);
        }
    }
    PHOENIX_ASSERT(copied_bytes_ == 0 && direct_writers_ == 0,
                   "the byte and writer counts of an empty output queue are 0", copied_bytes_,
                   direct_writers_);
    last_ = nullptr;
    cut_tail();
    wake_flushers();
}

void stream_sender::wake_flushers() noexcept {
    while (!flushers_.empty()) {
        static_cast<flush_waiter&>(flushers_.front()).error_ = error_;
        flushers_.wake_first();
    }
}

void stream_sender::finish_writer(direct_write& writer, std::error_code error) noexcept {
    PHOENIX_ASSERT(direct_writers_ > 0, "each waiting write ends once", direct_writers_);
    --direct_writers_;
    writer.error_ = error;
    writer.output_segment::next_ = nullptr;
    writer.core_ = nullptr;
    loop_.make_ready(writer);
}

void stream_sender::cut_tail() noexcept {
    cursor_ = room_end_ = counted_ = block_end_ = nullptr;
}

bool direct_write::begin(strand& waiting, std::coroutine_handle<> awaiting) noexcept {
    if (!admit(waiting, awaiting, core_ != nullptr ? &core_->owner() : nullptr)) {
        return false;
    }
    if (core_->sender().can_send()) {
        core_->sender().append(*this);
    } else {
        error_ = std::exchange(core_, nullptr)->sender().refusal();
        // A task that goes on writing after a failure must not block the loop.
        if (waiting.owner().take_inline_budget()) {
            return false;
        }
        waiting.owner().make_ready(*this);
    }
    waiting.wait_for(*this);
    return true;
}

void direct_write::stop(waitable& self) noexcept {
    auto& here = static_cast<direct_write&>(self);
    // `core_` is null once the write has left the queue.
    if (here.core_ != nullptr) {
        here.core_->sender().cancel(here);
    } else if (here.error_ == errc::closed) {
        // The same stop may have cut an earlier write short. That must not look like a failure of this task.
        here.error_ = make_error_code(errc::canceled);
    }
}

} // namespace phoenix::net::detail
