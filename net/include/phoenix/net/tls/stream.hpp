// An encrypted and authenticated byte stream: TLS on top of a stream, with any driver.
//
//   stream socket = co_await connect(address);
//   tls_stream peer = co_await tls_stream::connect(std::move(socket), context, "db.example");
//   co_await peer.write("hello");
//   const auto answer = co_await peer.read_some();
//   co_await peer.close();
//
// Only close() and shutdown_send() end the stream cleanly. After any other end, the peer's read fails.
//
// The functions behave like those of `stream` (net/stream.hpp), also when they are cancelled; only the differences are
// documented here. All of them may throw the errors of tls/context.hpp. After such an error, nothing more can be read.
#pragma once

#include <phoenix/net/detail/as_task.hpp>
#include <phoenix/net/detail/tls/open_record.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/tls/context.hpp>

#include <coroutine>
#include <cstddef>
#include <exception>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace phoenix::net {

namespace detail {
class tls_connection;
}

class tls_stream {
public:
    class write_awaiter;

    /// Performs the handshake as the client. The server's certificate must have `server_name`, a DNS name or an IP
    /// address, among its alternative names. With TLS 1.3, a server checks the client's certificate only after this
    /// call has returned. If it refuses, the first read throws tls_errc::refused_by_peer.
    [[nodiscard]] static task<tls_stream> connect(stream socket, const tls_context& context,
                                                  std::string server_name);

    /// Like connect(), but accepts a server with any name, and resumes no session. The caller must check
    /// session().peer.
    [[nodiscard]] static task<tls_stream> connect_to_any(stream socket, const tls_context& context);

    /// Performs the handshake as the server. Call it in the connection's own task, so that a slow client delays no
    /// other.
    [[nodiscard]] static task<tls_stream> accept(stream socket, const tls_context& context);

    tls_stream(tls_stream&& other) noexcept = default;
    tls_stream& operator=(tls_stream&& other) noexcept;

    /// Sends the written data in the background, but no close_notify: a destructor also runs after an exception, a
    /// timeout or a stop, when the data is incomplete. Unless shutdown_send() was called, it then resets the connection
    /// (see tls_options::requires_close_notify). The peer's last read throws tls_errc::truncated.
    ~tls_stream();

    [[nodiscard]] bool is_open() const noexcept;

    /// Throws errc::closed if the stream is not open.
    [[nodiscard]] tls_session session() const;

    /// Checks the peer's certificate again, with the present credentials of `context` and the loop's wall clock. Throws
    /// like a handshake. A server loses the intermediate certificates if it resumes a session, and so may fail then.
    void verify_peer(const tls_context& context) const;

    /// Fills `out` with bytes that only the two ends of this connection know (RFC 8446, section 7.5).
    void export_key(std::string_view label, std::span<std::byte> out) const;

    /// An empty span means that the peer has ended its side with close_notify, so all data has arrived. If the
    /// connection ends or is reset without that, throws tls_errc::truncated after the last complete record (but see
    /// tls_options::requires_close_notify).
    [[nodiscard]] task<std::span<const std::byte>> read_some();
    [[nodiscard]] task<std::size_t> read(std::span<std::byte> out);
    [[nodiscard]] task<> read_exactly(std::span<std::byte> out);
    void put_back(std::span<const std::byte> data) noexcept;

    /// Like read_some(), but returns std::nullopt instead of waiting. It does not start to receive, so await
    /// read_some() then.
    [[nodiscard]] std::optional<std::span<const std::byte>> try_read_some();

    /// The small writes of one turn of the loop share a record. A write that would exceed
    /// stream_options::write_limit_bytes waits until the queue is empty, and again after each part of that size. If it
    /// is cancelled after its first part was queued, it ends the sending side.
    [[nodiscard]] write_awaiter write(std::span<const std::byte> data) noexcept;
    [[nodiscard]] write_awaiter write(std::string_view text) noexcept;

    /// Like write(), but returns false, without any effect, instead of waiting or reporting an earlier error.
    [[nodiscard]] bool try_write(std::span<const std::byte> data);

    [[nodiscard]] task<> flush();

    /// Sends close_notify. Even a cancelled call may have ended the sending side.
    [[nodiscard]] task<> shutdown_send();

    /// Sends close_notify, and then closes the stream below, as stream::close() does. In a task that was already
    /// stopped, it closes the stream as the destructor does.
    [[nodiscard]] task<> close();

    void reset() noexcept;

    [[nodiscard]] std::size_t queued_bytes() const noexcept;

    /// The stream below, for its endpoints and its descriptor. Throws errc::closed if the stream is not open.
    [[nodiscard]] const stream& socket() const;

private:
    explicit tls_stream(std::shared_ptr<detail::tls_connection> connection) noexcept;

    [[nodiscard]] static task<tls_stream> shake_hands(stream socket, std::shared_ptr<detail::tls_setup> setup,
                                                      std::optional<std::string> server_name,
                                                      bool checks_name = true);

    /// Shared with waiting tasks, so that they can outlive the stream.
    std::shared_ptr<detail::tls_connection> connection_;
    /// A part of `connection_`; valid only while that is not null.
    detail::open_record* gathered_;
};

/// Starts a coroutine only if the write must wait.
class tls_stream::write_awaiter {
public:
    write_awaiter(tls_stream& to, std::span<const std::byte> data) noexcept
        : to_(to.connection_.get()), gathered_(to.gathered_), data_(data) {}

    write_awaiter(const write_awaiter&) = delete;
    write_awaiter& operator=(const write_awaiter&) = delete;

    [[nodiscard]] bool await_ready() {
        return (to_ != nullptr && gathered_->try_append(data_)) || try_append();
    }

    template <task_promise Promise>
    [[nodiscard]] bool await_suspend(std::coroutine_handle<Promise> awaiting) {
        task<> work = write_later();
        return waiting_.emplace(work).await_suspend(awaiting);
    }

    void await_resume() {
        if (waiting_) [[unlikely]] {
            waiting_->await_resume();
        }
    }

    [[nodiscard]] bool await_failed() const noexcept { return waiting_ && waiting_->await_failed(); }

    [[nodiscard]] std::exception_ptr await_failure() const noexcept { return waiting_->await_failure(); }

private:
    [[nodiscard]] bool try_append() const;
    [[nodiscard]] task<> write_later() const;

    detail::tls_connection* to_;
    detail::open_record* gathered_;
    std::span<const std::byte> data_;
    std::optional<detail::owning_awaiter<void>> waiting_;
};

inline tls_stream::write_awaiter tls_stream::write(std::span<const std::byte> data) noexcept {
    return write_awaiter(*this, data);
}

inline tls_stream::write_awaiter tls_stream::write(std::string_view text) noexcept {
    return write(std::as_bytes(std::span(text)));
}

} // namespace phoenix::net
