// A connection to a peer as sessions see it: bytes in order, in both directions.
//
//   std::unique_ptr<transport> peer = co_await connect_socket(address, options);
//   if (!peer->try_write(bytes)) {
//       co_await peer->write(bytes);
//   }
//
// socket_transport.hpp creates transports. try_read() and try_write() never wait, so the common case needs no
// coroutine. At any time, one coroutine may read and one may write. Use only on the loop's thread.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/status.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace phoenix::net {
class stream;
}

namespace phoenix::replication {

/// The most data that a write encrypts or authenticates in one turn of the loop. A frame of the default maximum size
/// fits, with its header.
inline constexpr std::size_t sealed_bytes_max = 65UL * 16 * 1024;

/// The progress of written data on its way to the peer.
struct transport_progress {
    /// Total of bytes that were written.
    std::uint64_t written_bytes = 0;
    /// Total of bytes that the peer's machine has received.
    std::uint64_t delivered_bytes = 0;
    /// Bytes that have not been sent yet, because the network or the peer is too slow.
    std::uint64_t waiting_bytes = 0;
    /// The network's throughput in bytes per second, measured while there was enough data to send; 0 if unknown.
    std::uint64_t bytes_a_second = 0;
    /// Total time for which data had to wait because the peer did not read.
    net::nanoseconds held_up_by_peer{0};
    /// Total time for which the writer had to wait. Measured by the session, not by the transport.
    net::nanoseconds write_time{0};
    /// The round-trip time between the two kernels; 0 if unknown.
    net::nanoseconds round_trip{0};
};

/// The facts that TLS has established about a connection.
struct certified_channel {
    /// The URIs in the peer's certificate.
    std::vector<std::string> peer_names;
    /// Known only to the two ends of this connection (RFC 9266).
    std::array<std::byte, 32> binding{};
};

class transport {
public:
    transport() = default;
    transport(const transport&) = delete;
    transport& operator=(const transport&) = delete;

    /// Closes the connection. Written data is still sent, for a limited time.
    virtual ~transport() = default;

    /// Returns data that has arrived, valid until the next call of a function that reads or waits for data. The data is empty
    /// if the peer will send no more. Returns nullopt if there is none yet. Throws std::system_error if the connection failed.
    [[nodiscard]] virtual std::optional<std::span<const std::byte>> try_read() = 0;

    /// Waits until try_read() is worth calling again, and throws like it. Precondition: the last call has returned nullopt.
    /// A layer can pass on the task of the layer below it, so that a wait takes only one coroutine.
    [[nodiscard]] virtual net::task<> until_readable() = 0;

    /// Copies `data` into the send buffer. Returns false, without any effect, if write() must be awaited.
    [[nodiscard]] virtual bool try_write(std::span<const std::byte> data) = 0;

    /// Waits until `data` was sent or copied. `data` must live until then. Throws std::system_error if the connection
    /// failed. If a write ends halfway, for example because it is cancelled, all later writes fail: the peer would take
    /// their data for the missing part.
    [[nodiscard]] virtual net::task<> write(std::span<const std::byte> data) = 0;

    /// Ends the output, and waits until the kernel has taken all of it. Without this call, a peer that uses TLS finds
    /// the connection truncated. Nothing may be written afterwards.
    [[nodiscard]] virtual net::task<> finish() = 0;

    /// Closes the connection immediately, and drops unsent data.
    virtual void reset() noexcept = 0;

    [[nodiscard]] virtual bool is_open() const noexcept = 0;

    [[nodiscard]] virtual std::string peer_address() const = 0;

    [[nodiscard]] virtual std::uint64_t received_bytes() const noexcept = 0;

    [[nodiscard]] virtual std::uint64_t sent_bytes() const noexcept = 0;

    /// Written data that the kernel has not taken yet.
    [[nodiscard]] virtual std::size_t queued_bytes() const noexcept = 0;

    /// Returns the progress of the written data. For a socket, this costs a system call. The default implementation
    /// counts data as delivered once the kernel has taken it.
    [[nodiscard]] virtual transport_progress progress() const noexcept {
        // With TLS, the queue also holds the overhead of records, and so can exceed the written data.
        const std::uint64_t written = sent_bytes();
        const std::uint64_t queued = queued_bytes();
        return {.written_bytes = written,
                .delivered_bytes = written > queued ? written - queued : 0,
                .waiting_bytes = queued};
    }

    [[nodiscard]] virtual link_protection protection() const noexcept { return link_protection::none; }

    /// Null without TLS.
    [[nodiscard]] virtual const certified_channel* channel() const noexcept { return nullptr; }

    /// The socket, for TLS to take over; null unless the bytes of this transport are those of a socket.
    [[nodiscard]] virtual net::stream* plain_socket() noexcept { return nullptr; }
};

} // namespace phoenix::replication
