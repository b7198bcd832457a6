// Keeps a connection open until its client has read the last reply.
//
//   co_await peer.shutdown_send();
//   co_await discard_input(peer, after_error, sent_bytes);
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>

#include <peer/protocol/client_stream.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>

namespace resp {

/// Limits on the input that the server still reads, and drops, after its last reply. Closing a socket with unread input
/// would reset the connection, and the client's kernel would drop the reply.
struct linger {
    /// Maximum time without a byte in either direction.
    net::nanoseconds silence;
    /// Maximum time since the last byte was sent.
    net::nanoseconds total;
    std::size_t bytes;
};

/// 1 GiB lets a client finish sending a value that this server refuses but Redis would accept (up to 512 MiB).
inline constexpr linger after_error{std::chrono::seconds(5), std::chrono::seconds(60), 1024UL * 1024 * 1024};
inline constexpr linger after_refusal{std::chrono::seconds(1), std::chrono::seconds(2), 64UL * 1024};

/// Reads and drops input until the client has closed its side. Returns false if one of the `limits` is reached first.
/// `sent_bytes` must grow whenever output is sent.
[[nodiscard]] net::task<bool> discard_input(client_stream& peer, linger limits,
                                            const std::uint64_t& sent_bytes);

} // namespace resp
