// The state of a tls_stream: the engine, the socket, and the data on its way between them. No function here waits.
//
// A record that was encrypted must be sent, or the peer could decrypt no later one. So records go into the socket's
// queue at once, whatever its limit, and writers wait before their data is encrypted.
#pragma once

#include <phoenix/net/detail/tls/open_record.hpp>
#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/stream.hpp>

#include "tls/engine.hpp"

#include <algorithm>
#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <vector>

namespace phoenix::net::detail {

class tls_connection final : public std::enable_shared_from_this<tls_connection>,
                             private runnable,
                             private tls_engine::output {
public:
    tls_connection(stream connected, std::shared_ptr<tls_setup> setup,
                   const std::optional<tls_engine::target>& server);

    // --- Reading. Results are valid until the next call. An empty result is the end. std::nullopt means that the
    // engine needs input, unless it has a read_failure().

    [[nodiscard]] std::optional<std::span<const std::byte>> take();
    [[nodiscard]] std::optional<std::size_t> take_into(std::span<std::byte> out);

    /// True if a read has to ask the socket.
    [[nodiscard]] bool needs_input() const noexcept { return unread_.empty() && engine.needs_input(); }

    /// Returns true if the socket's `error` is a reset that counts as a truncation. The engine then knows of the end.
    [[nodiscard]] bool receive_reset(std::error_code error) noexcept;

    /// Makes the next read begin with `data`. Resets the socket if no memory is left.
    /// Precondition: no data that was put back is left.
    void put_back(std::span<const std::byte> data) noexcept;

    // --- Writing.

    [[nodiscard]] bool is_writable() const noexcept {
        return socket.is_open() && !has_output_ended_ && !engine.has_failed() && !socket.write_error();
    }

    /// Precondition: the connection is not writable.
    [[nodiscard]] failure write_failure() const noexcept;

    [[nodiscard]] std::size_t queued_bytes() const noexcept {
        return socket.queued_bytes() + gathered.size();
    }

    /// The number of bytes that a writer may append now. At least one record fits into an empty queue.
    [[nodiscard]] std::size_t room() const noexcept {
        const std::size_t limit = std::max(socket.write_limit_bytes(), tls_engine::record_bytes_max);
        return limit - std::min(limit, queued_bytes());
    }

    /// Queues data, unless it exceeds room(), another writer waits, or the connection is not writable.
    [[nodiscard]] bool try_append(std::span<const std::byte> data);

    /// Queues data, even beyond room(). A remainder that does not fill a record is encrypted at the end of the loop's turn.
    void append(std::span<const std::byte> data);

    /// Encrypts that remainder now.
    void seal();

    /// Encrypts the remainder, and refuses later writes. Does not send close_notify.
    void end_output() noexcept;

    /// Lets the socket end without a reset, if close_notify was queued.
    void allow_clean_end() noexcept;

    /// Not open after the tls_stream was closed.
    stream socket;
    tls_engine engine;
    /// Held by the writer that waits for room, and by shutdown_send(). Later writers queue here.
    semaphore writing{1};

    /// Has a buffer only while `scheduled_` is set, and an allowance only while try_append() would succeed. One
    /// exception: after an error of the socket, the allowance lasts until the end of the turn.
    open_record gathered;

    bool has_queued_close_notify = false;

private:
    static void seal_at_end_of_turn(runnable& self) noexcept;

    void send(std::span<const std::byte> bytes) override;

    /// Null while the connection is idle.
    std::unique_ptr<record_pool::buffer> decrypted_;
    /// Data from put_back(), and its part that was not read again.
    std::vector<std::byte> returned_;
    std::span<const std::byte> unread_;
    /// This object, while the loop refers to it.
    std::shared_ptr<tls_connection> scheduled_;

    bool has_output_ended_ = false;
};

} // namespace phoenix::net::detail
