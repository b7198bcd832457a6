#include <phoenix/net/tls/stream.hpp>

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>

#include "tls/connection.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <system_error>

namespace phoenix::net {

namespace {

using detail::tls_connection;
using shared_connection = std::shared_ptr<tls_connection>;

/// The largest remainder of a cancelled write that is still queued, as in `stream`.
constexpr std::size_t cancelled_bytes_max = std::size_t{16} << 20;

tls_connection& opened(tls_connection* connection) {
    if (connection == nullptr || !connection->socket.is_open()) {
        throw_error(errc::closed, "the stream was closed or moved from");
    }
    return *connection;
}

tls_connection& opened(const shared_connection& connection) {
    return opened(connection.get());
}

// --- Reading.

/// Keeps a task that goes on reading after the end of the stream from blocking the loop.
[[nodiscard]] task<> share_turn(tls_connection* from) {
    if (!from->socket.owner().take_inline_budget()) {
        co_await yield();
    }
}

[[nodiscard]] task<> complete_handshake(tls_connection* with) {
    while (!with->engine.shake_hands()) {
        const std::span<const std::byte> bytes = co_await with->socket.read_some();
        with->engine.receive(bytes);
    }
}

[[nodiscard]] task<std::span<const std::byte>> read_next(shared_connection from) {
    for (;;) {
        if (const auto data = opened(from).take()) {
            if (data->empty()) {
                co_await share_turn(from.get());
            }
            co_return *data;
        }
        const std::span<const std::byte> bytes = co_await from->socket.read_some();
        from->engine.receive(bytes);
    }
}

[[nodiscard]] task<std::size_t> read_into(shared_connection from, std::span<std::byte> out) {
    while (!out.empty()) {
        if (const auto filled = opened(from).take_into(out)) {
            if (*filled == 0) {
                co_await share_turn(from.get());
            }
            co_return *filled;
        }
        const std::span<const std::byte> bytes = co_await from->socket.read_some();
        from->engine.receive(bytes);
    }
    co_return 0;
}

[[nodiscard]] task<> fill(shared_connection from, std::span<std::byte> out) {
    std::size_t filled = 0;
    try {
        while (filled < out.size()) {
            const std::size_t taken = co_await read_into(from, out.subspan(filled));
            if (taken == 0) {
                throw_error(errc::end_of_stream, fmt::format("expected {} more bytes", out.size() - filled));
            }
            filled += taken;
        }
    } catch (...) {
        if (filled > 0) {
            from->put_back(out.first(filled));
        }
        throw;
    }
}

// --- Writing.

/// Queues `data` as room becomes free, and removes the queued part from it.
[[nodiscard]] task<> append_in_parts(tls_connection* to, std::span<const std::byte>* data) {
    for (;;) {
        to->check_writable();
        // Whole records need no copy.
        const std::size_t room = to->room();
        const std::size_t part =
            data->size() <= room ? data->size() : room - room % detail::tls_engine::record_bytes_max;
        to->append(data->first(part));
        *data = data->subspan(part);
        to->is_within_write = !data->empty() && (to->is_within_write || part > 0);
        if (data->empty()) {
            co_return;
        }
        to->seal();
        co_await to->socket.flush();
    }
}

[[nodiscard]] task<> write_all(shared_connection to, std::span<const std::byte> data) {
    const semaphore::permit turn = co_await to->writing.acquire();
    try {
        try {
            co_await append_in_parts(to.get(), &data);
        } catch (const std::system_error& e) {
            if (!is_canceled(e.code()) || !to->is_within_write || data.size() > cancelled_bytes_max) {
                throw;
            }
            opened(to).append(data);
            to->is_within_write = false;
        }
    } catch (...) {
        // No later data may follow the fragment.
        if (to->is_within_write) {
            to->end_output();
        }
        throw;
    }
}

/// Waits for the earlier writes. With `ends_output`, also sends close_notify.
[[nodiscard]] task<> flush_all(shared_connection to, bool ends_output) {
    // Even an acquire() that succeeds may let other tasks run first. Their writes must wait.
    opened(to).gathered.allow(0);
    {
        const semaphore::permit turn = co_await to->writing.acquire();
        if (opened(to).is_within_write) {
            throw_error(errc::closed, "flush: an earlier write has failed halfway");
        }
        to->seal();
        if (ends_output) {
            to->end_output();
        }
        to->engine.throw_if_failed();
    }
    co_await to->socket.flush();
}

// --- Closing.

void close_in_background(const shared_connection& gone) noexcept {
    if (gone == nullptr || !gone->socket.is_open()) {
        return;
    }
    // In a forked child, the connection belongs to the parent.
    if (gone->socket.owner().backend().is_usable()) {
        gone->end_output();
    }
    const stream closed = std::move(gone->socket);
}

} // namespace

tls_stream::tls_stream(std::shared_ptr<tls_connection> connection) noexcept
    : connection_(std::move(connection)), gathered_(&connection_->gathered) {}

task<tls_stream> tls_stream::connect(stream socket, const tls_context& context, std::string server_name) {
    return shake_hands(std::move(socket), context.setup(), std::move(server_name));
}

task<tls_stream> tls_stream::connect_to_any(stream socket, const tls_context& context) {
    return shake_hands(std::move(socket), context.setup(), "the server", false);
}

task<tls_stream> tls_stream::accept(stream socket, const tls_context& context) {
    return shake_hands(std::move(socket), context.setup(), std::nullopt);
}

task<tls_stream> tls_stream::shake_hands(stream socket, std::shared_ptr<detail::tls_setup> setup,
                                         std::optional<std::string> server_name, bool checks_name) {
    if (!socket.is_open()) {
        throw_error(errc::closed, "TLS handshake");
    }
    const std::string address = socket.peer_address();
    std::optional<detail::tls_engine::target> server;
    if (server_name) {
        server = detail::tls_engine::target{*server_name, address, checks_name};
    }
    tls_stream made(std::make_shared<tls_connection>(std::move(socket), setup, server));
    try {
        co_await with_deadline(complete_handshake(made.connection_.get()),
                               setup->options().handshake_timeout);
    } catch (const std::system_error& e) {
        const std::string peer = server_name ? *server_name + " at " + address : address;
        // The message of a std::system_error ends with the text of its code.
        std::string cause = e.what();
        cause.resize(cause.size() - std::min(cause.size(), e.code().message().size() + 2));
        if (e.code() == errc::timed_out) {
            throw_error(tls_errc::handshake_timed_out, "TLS handshake with " + peer);
        }
        throw_error(e.code(),
                    fmt::format("TLS handshake with {}{}{}", peer, cause.empty() ? "" : ": ", cause));
    }
    co_return made;
}

tls_stream& tls_stream::operator=(tls_stream&& other) noexcept {
    if (this != &other) {
        close_in_background(std::exchange(connection_, std::move(other.connection_)));
        gathered_ = other.gathered_;
    }
    return *this;
}

tls_stream::~tls_stream() {
    close_in_background(connection_);
}

tls_session tls_stream::session() const {
    return opened(connection_).engine.session();
}

void tls_stream::verify_peer(const tls_context& context) const {
    const tls_connection& own = opened(connection_);
    own.engine.verify_peer(*context.setup(), own.socket.owner().wall_now());
}

void tls_stream::export_key(std::string_view label, std::span<std::byte> out) const {
    opened(connection_).engine.export_key(label, out);
}

task<std::span<const std::byte>> tls_stream::read_some() {
    return read_next(connection_);
}

task<std::size_t> tls_stream::read(std::span<std::byte> out) {
    return read_into(connection_, out);
}

task<> tls_stream::read_exactly(std::span<std::byte> out) {
    return fill(connection_, out);
}

std::optional<std::span<const std::byte>> tls_stream::try_read_some() {
    tls_connection& from = opened(connection_);
    for (;;) {
        if (const auto data = from.take()) {
            return data;
        }
        stream::read_some_awaiter reading = from.socket.read_some();
        if (!reading.await_ready()) {
            return std::nullopt;
        }
        from.engine.receive(reading.await_resume());
    }
}

bool tls_stream::write_awaiter::try_append() const {
    return opened(to_).try_append(data_);
}

task<> tls_stream::write_awaiter::write_later() const {
    return write_all(to_->shared_from_this(), data_);
}

bool tls_stream::try_write(std::span<const std::byte> data) {
    return write(data).await_ready();
}

task<> tls_stream::flush() {
    return flush_all(connection_, false);
}

task<> tls_stream::shutdown_send() {
    return flush_all(connection_, true);
}

task<> tls_stream::close() {
    // The stream stays open during the flush, since the peer may not read before this side does.
    const shared_connection closing = connection_;
    try {
        co_await flush_all(closing, true);
    } catch (...) {
        close_in_background(closing);
        throw;
    }
    const stream closed = std::move(opened(closing).socket);
}

bool tls_stream::is_open() const noexcept {
    return connection_ != nullptr && connection_->socket.is_open();
}

void tls_stream::reset() noexcept {
    if (const shared_connection gone = std::move(connection_)) {
        gone->socket.reset();
    }
}

std::size_t tls_stream::queued_bytes() const noexcept {
    return connection_ != nullptr ? connection_->queued_bytes() : 0;
}

bool tls_stream::has_partial_record() const noexcept {
    return connection_ != nullptr && connection_->engine.has_partial_record();
}

const stream& tls_stream::socket() const {
    return opened(connection_).socket;
}

} // namespace phoenix::net
