#include "telemetry/frame_recorder.hpp"

#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>

#include <algorithm>
#include <chrono>
#include <exception>
#include <system_error>
#include <utility>

namespace phoenix::replication {

namespace {

constexpr std::string_view recording_component = "replication.recording";

/// The pause before a write, which lets many frames share it; and the pause after an error.
constexpr net::nanoseconds recording_pause = std::chrono::milliseconds(1);
constexpr net::nanoseconds recording_retry_pause = std::chrono::milliseconds(100);

/// Room for two notes about dropped frames: one before a frame, and one at the end of the buffer.
constexpr std::size_t gap_notes_bytes = 256;

/// Returns 0 for a malformed hello.
[[nodiscard]] node_id node_claimed_in(const codec::received_frame& hello) {
    try {
        return node_id(codec::decode<codec::hello>(hello, {}).node);
    } catch (const std::system_error&) {
        return 0;
    }
}

} // namespace

frame_recorder::link::link(frame_recorder& recorder, std::string address)
    : recorder_(recorder), note_{.link = ++recorder.links_, .address = std::move(address)} {}

void frame_recorder::link::sent(const codec::received_frame& frame) {
    note_.is_sent = true;
    recorder_.add(note_, frame);
}

void frame_recorder::link::received(const codec::received_frame& frame) {
    if (note_.peer == 0 && frame.kind() == codec::frame_kind::hello) {
        note_.peer = node_claimed_in(frame);
    }
    note_.is_sent = false;
    recorder_.add(note_, frame);
    if (note_.peer != 0) {
        note_.address.clear();
    }
}

frame_recorder::frame_recorder(net::loop& owner, const recording_options& options,
                               std::size_t buffer_bytes_max, const codec::recording_start& start)
    : loop_(owner), node_(node_id(start.node)), includes_hashes_(options.includes_hashes),
      file_(options.path, options.file_bytes_max, codec::encode(start)),
      capacity_(std::min<std::uint64_t>(buffer_bytes_max, options.file_bytes_max) / 2) {
    options.validate();
    filling_.reserve(capacity_);
    writing_.reserve(capacity_);
}

void frame_recorder::add(codec::recording_note note, const codec::received_frame& frame) {
    note.wall_us =
        static_cast<std::uint64_t>(loop_.wall_now().time_since_epoch() / std::chrono::microseconds(1));
    note.is_redacted =
        includes_hashes_ ? frame.kind() == codec::frame_kind::proof : codec::depends_on_secret(frame.kind());
    const codec::frame encoded = codec::encode(note);
    has_work_.set();
    if (filling_.size() + encoded.bytes().size() + frame.bytes().size() + gap_notes_bytes > capacity_) {
        if (gap_.dropped++ == 0) {
            gap_.wall_us = note.wall_us;
        }
        return;
    }
    codec::frame changed = note.is_redacted ? codec::redact(frame) : codec::frame();
    if (changed.empty() && frame.header().crc == 0 && frame.kind() != codec::frame_kind::packed) {
        // An encrypted link needs no checksums, but the file does.
        changed = codec::frame::of(frame.kind(), frame.on(), frame.payload(), codec::recording_limits);
    }
    append_gap();
    append(encoded.bytes());
    append(changed.empty() ? frame.bytes() : changed.bytes());
}

void frame_recorder::append(std::span<const std::byte> bytes) {
    filling_.insert(filling_.end(), bytes.begin(), bytes.end());
    PHOENIX_ASSERT(filling_.size() <= capacity_, "the buffer stays within its limit", filling_.size(),
                   capacity_);
}

void frame_recorder::append_gap() {
    if (gap_.dropped > 0) {
        append(codec::encode(gap_).bytes());
        gap_.dropped = 0;
    }
}

net::task<> frame_recorder::write_during(net::task<> work) {
    co_await net::with_scope(&frame_recorder::serve, this, &work);
}

net::task<> frame_recorder::serve(net::scope& children, frame_recorder* recorder, net::task<>* work) {
    children.spawn(recorder->write_until_finished());
    std::exception_ptr failure;
    try {
        co_await std::move(*work);
    } catch (...) {
        failure = std::current_exception();
    }
    recorder->is_finishing_ = true;
    recorder->has_work_.set();
    co_await children.join();
    if (failure) {
        std::rethrow_exception(failure);
    }
}

net::task<> frame_recorder::write_until_finished() {
    for (;;) {
        has_work_.reset();
        co_await write_buffer();
        const bool is_drained = !is_failing_ && filling_.empty() && gap_.dropped == 0;
        if (is_finishing_ && (is_drained || is_failing_)) {
            co_return;
        }
        if (is_drained) {
            co_await has_work_.wait();
        }
        const net::nanoseconds pause = is_failing_ ? recording_retry_pause : recording_pause;
        co_await net::sleep_for(pause);
    }
}

net::task<> frame_recorder::write_buffer() {
    if (writing_.empty()) {
        append_gap();
        writing_.swap(filling_);
    }
    try {
        co_await file_.append(writing_);
    } catch (const std::system_error& error) {
        if (net::loop::is_cancellation(std::current_exception())) {
            throw;
        }
        if (!std::exchange(is_failing_, true)) {
            const std::string reason = error.what();
            loop_.log(net::log_level::warning, recording_component, "recording_failed",
                      "frames cannot be recorded, and the node keeps trying: " + reason,
                      {{"node", node_}, {"reason", reason}});
        }
        co_return;
    }
    writing_.clear();
    if (std::exchange(is_failing_, false)) {
        loop_.log(net::log_level::info, recording_component, "recording_resumed", "frames are recorded again",
                  {{"node", node_}});
    }
}

} // namespace phoenix::replication
