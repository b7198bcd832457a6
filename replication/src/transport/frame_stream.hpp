// A connection that carries frames.
//
//   frame_stream frames(std::move(connection), limits);
//   co_await frames.write(encode(codec::ping{7}));
//   const auto received = co_await frames.read();           // empty at the end
//
// try_read() and try_write() serve the common case, in which nothing has to wait. One coroutine may read and one may write.
// Both reading and writing throw the errors of the transport; reading also throws those of codec::frame_reader. Use
// only on the loop's thread.
#pragma once

#include <phoenix/codec/detail/frame_compression.hpp>
#include <phoenix/codec/detail/frame_reader.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/net/task.hpp>

#include "telemetry/frame_recorder.hpp"
#include "transport/transport.hpp"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>

namespace phoenix::replication {

struct record_keys;

class frame_stream {
public:
    frame_stream(std::unique_ptr<transport> connection, const codec::limits& bounds)
        : transport_(std::move(connection)), bounds_(bounds), reader_(bounds) {}

    /// Returns the next frame if all of it has arrived. The frame is valid until the next read. After an empty result,
    /// transport::until_readable() may be awaited, unless has_ended().
    [[nodiscard]] std::optional<codec::received_frame> try_read();

    /// Waits for the next frame, and returns it like try_read(). Returns nothing if has_ended().
    [[nodiscard]] net::task<std::optional<codec::received_frame>> read();

    /// True if the peer has closed its side of the connection, and all frames were read.
    [[nodiscard]] bool has_ended() const noexcept { return has_ended_; }

    /// See codec::frame_reader::shrink().
    void shrink() noexcept { reader_.shrink(); }

    /// Copies a frame into the send buffer. Returns false, without any effect, if write() must be awaited.
    [[nodiscard]] bool try_write(const codec::frame& frame) { return transport_->try_write(frame.bytes()); }

    /// `frame` must live until the await returns.
    [[nodiscard]] net::task<> write(const codec::frame& frame) { return transport_->write(frame.bytes()); }

    /// Makes the reads decompress frames of kind `packed`, and return the frames inside. Before this call, they
    /// return such frames unchanged. `window_bytes` is the largest compression window that the peer may use.
    void accept_compressed(std::uint32_t window_bytes) {
        decompressor_ = std::make_unique<codec::frame_decompressor>(bounds_, window_bytes);
    }

    /// The total uncompressed size of the packed frames received so far, in bytes.
    [[nodiscard]] std::uint64_t decompressed_bytes() const noexcept { return decompressed_bytes_; }

    [[nodiscard]] const codec::limits& limits() const noexcept { return bounds_; }

    /// Applies from the next frame on. Call before accept_compressed().
    void set_limits(const codec::limits& bounds) {
        bounds_ = bounds;
        reader_.set_limits(bounds);
    }

    /// Sends and expects all further frames in records. Call between two reads, and between two writes.
    void begin_records(const record_keys& keys);

    /// Continues on another transport. Precondition: nothing was read yet.
    void replace(std::unique_ptr<transport> connection) noexcept;

    /// Exchanges the connections of two streams, with their unread data. The state of the decompression stays.
    void swap_connections(frame_stream& other) noexcept {
        std::swap(transport_, other.transport_);
        std::swap(reader_, other.reader_);
        std::swap(arrived_, other.arrived_);
    }

    /// Makes the two functions below record frames, unless `recorder` is null. It must outlive the stream.
    void set_recorder(frame_recorder* recorder, const std::string& address) {
        if (recorder != nullptr) {
            recording_ = std::make_unique<frame_recorder::link>(*recorder, address);
        }
    }

    /// Writing and reading record nothing: only the caller has the frames as the protocols see them.
    void record_sent(const codec::frame& frame) {
        if (recording_ != nullptr) [[unlikely]] {
            recording_->sent(frame);
        }
    }

    void record_received(const codec::received_frame& frame) {
        if (recording_ != nullptr) [[unlikely]] {
            recording_->received(frame);
        }
    }

    [[nodiscard]] transport& connection() noexcept { return *transport_; }

    [[nodiscard]] const transport& connection() const noexcept { return *transport_; }

private:
    std::unique_ptr<transport> transport_;
    std::unique_ptr<frame_recorder::link> recording_;
    codec::limits bounds_;
    codec::frame_reader reader_;
    /// Data that was read, but not returned yet. The transport owns it, and keeps it valid until the next read.
    std::span<const std::byte> arrived_;
    bool has_ended_ = false;
    /// Null until accept_compressed().
    std::unique_ptr<codec::frame_decompressor> decompressor_;
    std::uint64_t decompressed_bytes_ = 0;
};

} // namespace phoenix::replication
