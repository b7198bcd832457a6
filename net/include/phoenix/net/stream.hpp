// A connected byte stream: a TCP connection or a Unix socket.
//
//   task<> echo(stream peer) {
//       for (;;) {
//           const auto data = co_await peer.read_some();
//           if (data.empty()) { co_return; }           // the peer has ended its side
//           co_await peer.write(data);
//       }
//   }
//
// Only one coroutine at a time may read. Any number may write, and data is sent in the order of the calls. A cancelled
// read consumes no data. A write that is cancelled halfway ends the sending side (see write()). A
// stream must not outlive its loop, and may be used only on the loop's thread.
#pragma once

#include <phoenix/net/descriptor.hpp>
#include <phoenix/net/detail/stream_core.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/socket_options.hpp>
#include <phoenix/net/task.hpp>

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

namespace phoenix::net {

/// A connection that belongs to no loop, and may move to another thread.
struct released_stream {
    owned_fd socket;
    /// Data that was taken from the socket, but not read from the stream. It comes before the socket's own data.
    std::vector<std::byte> unread = {};
};

class stream {
public:
    class read_some_awaiter;
    class read_awaiter;
    class write_awaiter;
    class flush_awaiter;

    /// Used by accept and connect. Takes ownership of `connection`. On std::bad_alloc, the connection is reset.
    stream(loop& owner, handle& connection, const stream_options& options);

    /// Takes over a connection: the result of release(), or a socket from elsewhere, as in `{owned_fd(3)}`. Applies the
    /// options, and makes the socket nonblocking and close-on-exec. Throws std::system_error, and closes the socket, if
    /// it is not a stream socket, if it listens, or if the loop is simulated.
    [[nodiscard]] static stream adopt(loop& owner, released_stream connection,
                                      const stream_options& options = {});

    stream(stream&& other) noexcept : core_(std::exchange(other.core_, nullptr)) {}

    stream& operator=(stream&& other) noexcept {
        if (this != &other) {
            let_go();
            core_ = std::exchange(other.core_, nullptr);
        }
        return *this;
    }

    /// Closes the connection in the background: sends the written data and the end of the stream, and discards the
    /// input until the peer has ended its side. If the data is not delivered within stream_options::close_timeout, it
    /// may be lost, and the peer then sees a reset. That happens sooner if the loop's closed streams hold more than
    /// 32 MiB of output, or a sixteenth of the process's descriptors. A peer that has acknowledged all data and goes on
    /// sending is reset after about half a second.
    ///
    /// The loop's destructor waits for the delivery, but not for the peer's end. The connection also ends for other
    /// copies of the descriptor: use release() to hand it over.
    ~stream() { let_go(); }

    [[nodiscard]] bool is_open() const noexcept { return core_ != nullptr; }

    /// Waits for data and returns it. The data is valid until the next read, or until the stream is closed. An empty
    /// span means that the peer has ended its side, and that all data has arrived. Throws errc::canceled, errc::closed,
    /// or the error of a failed connection (ECONNRESET, ETIMEDOUT), even if a write has already thrown that error.
    [[nodiscard]] read_some_awaiter read_some() noexcept;

    /// Waits for data and copies it to `out`. Returns the number of bytes, or 0 at the end of the stream. If `out` is
    /// empty, returns 0 immediately, even on a closed stream. Throws like read_some.
    [[nodiscard]] read_awaiter read(std::span<std::byte> out) noexcept;

    /// Fills `out`. Throws errc::end_of_stream if the stream ends before `out` is full. A call that throws consumes no
    /// data, so it can be repeated after a timeout. `out` and the stream must live until the await returns.
    [[nodiscard]] task<> read_exactly(std::span<std::byte> out);

    /// Makes the next read begin with a copy of `data`, and invalidates the result of the last one. Does nothing if the
    /// stream is closed. Precondition: the last read was read_some(), and nothing was put back since.
    void put_back(std::span<const std::byte> data) noexcept {
        if (is_open()) {
            core_->receiver().put_back(data);
        }
    }

    /// Writes all of `data`. Its buffer can be reused once the await returns. Small writes are copied, and sent
    /// together at the end of the loop's turn. If `data` is larger than a quarter of loop_options::write_block_bytes,
    /// or too much output is queued (stream_options::write_limit_bytes), the write may instead wait until the kernel
    /// has taken the data. Throws errc::canceled, errc::closed, and the error of a failed connection.
    ///
    /// If a write is cancelled before its first byte was sent, it has no effect. If it is cancelled later, it fails
    /// too, and has the effect of abort_send().
    [[nodiscard]] write_awaiter write(std::span<const std::byte> data) noexcept;
    [[nodiscard]] write_awaiter write(std::string_view text) noexcept;

    /// Waits until the kernel has taken all written data.
    [[nodiscard]] flush_awaiter flush() noexcept;

    /// Flushes, then ends the sending side: the peer reads the end of the stream, but can still send. Later writes
    /// throw errc::closed. A cancelled call leaves the sending side open. The stream must live until the await returns.
    [[nodiscard]] task<> shutdown_send();

    /// Flushes, then closes the connection as the destructor does. Other coroutines that wait for this stream get
    /// errc::closed. If the flush fails or is cancelled, closes the stream too, and throws the error.
    [[nodiscard]] task<> close();

    /// Closes the connection immediately and drops unsent data. The peer sees a reset.
    void reset() noexcept { let_go(detail::close_mode::reset); }

    /// Flushes, then closes this stream but not its connection, which another loop can adopt(). A waiting read fails
    /// with errc::closed. Throws errc::canceled, errc::closed, the error of a failed connection, EMFILE, or
    /// errc::not_supported in a simulation. The stream then stays open, and has lost no data. It must live until
    /// the await returns.
    [[nodiscard]] task<released_stream> release();

    /// Number of copied bytes that the kernel has not taken yet. Excludes the data of writes that are still waiting.
    [[nodiscard]] std::size_t queued_bytes() const noexcept {
        return core_ != nullptr ? core_->sender().queued_bytes() : 0;
    }

    /// Throws errc::closed if the stream is not open.
    [[nodiscard]] endpoint local_endpoint() const;
    [[nodiscard]] endpoint peer_endpoint() const;

    /// Returns peer_endpoint() as a text for messages, or "an unknown address" if the connection is gone.
    [[nodiscard]] std::string peer_address() const;

    /// The kernel's descriptor, or -1 if there is none. Use it for socket options that this library does not support.
    [[nodiscard]] int native_descriptor() const noexcept;

    // --- For protocols on top of a stream, such as TLS. The stream must be open.

    /// Like write(), but always copies `data`, even beyond write_limit_bytes(). So the caller must limit the output,
    /// with flush(). Does nothing if there is a write_error(). On std::bad_alloc, a part of `data` may have been
    /// queued.
    void enqueue(std::span<const std::byte> data) { core_->sender().copy(data); }

    /// Ends the sending side after an incomplete message, and drops the queued output. Writes, flush(), shutdown_send()
    /// and close() then fail with errc::closed, but reads go on. Once the stream is closed, the peer sees a reset.
    /// Unix sockets have no resets, so their peers see the end of the stream.
    void abort_send() noexcept { core_->sender().abort(make_error_code(errc::closed)); }

    /// While this is set, closing the stream still delivers the output, but then resets the connection instead of
    /// ending it. The kernel resets it too if the process dies.
    void set_incomplete(bool is_incomplete) noexcept { core_->set_incomplete(is_incomplete); }

    /// The error that write() would throw, or an empty code.
    [[nodiscard]] std::error_code write_error() const noexcept { return core_->sender().refusal(); }

    [[nodiscard]] std::size_t write_limit_bytes() const noexcept { return core_->sender().limit_bytes(); }

    [[nodiscard]] loop& owner() const noexcept { return core_->owner(); }

private:
    [[nodiscard]] detail::stream_receiver* receiver() const noexcept {
        return core_ != nullptr ? &core_->receiver() : nullptr;
    }

    void let_go(detail::close_mode mode = detail::close_mode::deliver) noexcept {
        if (core_ != nullptr) {
            std::exchange(core_, nullptr)->abandon(mode);
        }
    }

    detail::stream_core* core_;
};

class stream::read_some_awaiter : public detail::arrival_awaiter<detail::stream_receiver> {
public:
    explicit read_some_awaiter(detail::stream_receiver* from) noexcept : arrival_awaiter(from) {}

    [[nodiscard]] std::span<const std::byte> await_resume() { return finish("read").take(); }

    [[nodiscard]] detail::failure await_failure() const noexcept { return take_failure("read"); }
};

class stream::read_awaiter : public detail::arrival_awaiter<detail::stream_receiver> {
public:
    read_awaiter(detail::stream_receiver* from, std::span<std::byte> out) noexcept
        : arrival_awaiter(from), out_(out) {}

    [[nodiscard]] bool await_ready() const noexcept { return out_.empty() || arrival_awaiter::await_ready(); }

    [[nodiscard]] std::size_t await_resume() { return out_.empty() ? 0 : finish("read").take_into(out_); }

    [[nodiscard]] bool await_failed() const noexcept {
        return !out_.empty() && arrival_awaiter::await_failed();
    }

    [[nodiscard]] detail::failure await_failure() const noexcept { return take_failure("read"); }

private:
    std::span<std::byte> out_;
};

class stream::write_awaiter {
public:
    write_awaiter(detail::stream_core* core, std::span<const std::byte> data) noexcept
        : core_(core), data_(data) {}

    write_awaiter(const write_awaiter&) = delete;
    write_awaiter& operator=(const write_awaiter&) = delete;

    [[nodiscard]] bool await_ready() { return core_ != nullptr && core_->sender().try_copy(data_); }

    template <task_promise Promise>
    [[nodiscard]] bool await_suspend(std::coroutine_handle<Promise> awaiting) noexcept {
        return waiting_.emplace(core_, data_).begin(awaiting.promise().current_strand(), awaiting);
    }

    void await_resume() const {
        if (waiting_) [[unlikely]] {
            waiting_->throw_if_failed("write");
        }
    }

    [[nodiscard]] bool await_failed() const noexcept { return waiting_ && waiting_->error_; }

    [[nodiscard]] detail::failure await_failure() const noexcept { return {waiting_->error_, "write"}; }

private:
    class writer : public detail::direct_write {
    public:
        using direct_write::begin;
        using direct_write::direct_write;
        using direct_write::error_;
        using direct_write::throw_if_failed;
    };

    detail::stream_core* core_;
    std::span<const std::byte> data_;
    std::optional<writer> waiting_;
};

class stream::flush_awaiter : private detail::flush_waiter {
public:
    explicit flush_awaiter(detail::stream_core* core) noexcept : flush_waiter(core) {}

    [[nodiscard]] bool await_ready() const noexcept { return false; }

    template <task_promise Promise>
    [[nodiscard]] bool await_suspend(std::coroutine_handle<Promise> awaiting) noexcept {
        if (core_ == nullptr) {
            error_ = make_error_code(errc::closed);
            return false;
        }
        if (refuse_stopped(awaiting)) {
            return false;
        }
        PHOENIX_ASSERT(&awaiting.promise().current_strand().owner() == &core_->owner(),
                       "a coroutine flushes a stream that belongs to another loop");
        detail::stream_sender& sender = core_->sender();
        const bool is_over = sender.empty();
        if (is_over) {
            error_ = sender.error();
        } else {
            sender.expedite();
        }
        return begin(awaiting, is_over, sender.flushers());
    }

    void await_resume() const {
        throw_if_canceled();
        if (error_) [[unlikely]] {
            throw_error(error_, "flush");
        }
    }

    [[nodiscard]] bool await_failed() const noexcept { return was_canceled() || error_; }

    [[nodiscard]] detail::failure await_failure() const noexcept {
        return was_canceled() ? cancellation() : detail::failure(error_, "flush");
    }
};

inline stream::read_some_awaiter stream::read_some() noexcept {
    return read_some_awaiter(receiver());
}

inline stream::read_awaiter stream::read(std::span<std::byte> out) noexcept {
    return read_awaiter(receiver(), out);
}

inline stream::write_awaiter stream::write(std::span<const std::byte> data) noexcept {
    return write_awaiter(core_, data);
}

inline stream::write_awaiter stream::write(std::string_view text) noexcept {
    return write_awaiter(core_, std::as_bytes(std::span<const char>(text.data(), text.size())));
}

inline stream::flush_awaiter stream::flush() noexcept {
    return flush_awaiter(core_);
}

} // namespace phoenix::net
