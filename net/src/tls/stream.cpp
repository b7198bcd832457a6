#include <phoenix/net/tls/stream.hpp>

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/detail/exception_in.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/result.hpp>
#include <phoenix/net/sleep.hpp>

#include "read_exactly.hpp"
#include "tls/connection.hpp"

#include <algorithm>
#include <system_error>

namespace phoenix::net {

namespace {

using detail::fail_with;
using detail::failure;
using detail::failure_of;
using detail::tls_connection;
using shared_connection = std::shared_ptr<tls_connection>;

[[nodiscard]] bool is_usable(const shared_connection& connection) noexcept {
    return connection != nullptr && connection->socket.is_open();
}

[[nodiscard]] failure not_usable() noexcept {
    return {errc::closed, "the stream was closed or moved from"};
}

tls_connection& opened(const shared_connection& connection) {
    if (!is_usable(connection)) {
        not_usable().raise();
    }
    return *connection;
}

// --- Reading.

[[nodiscard]] task<> complete_handshake(tls_connection* with) {
    while (!with->engine.shake_hands()) {
        if (with->engine.has_failed()) {
            const failure reason(with->engine.error());
            co_return co_await fail_with(reason);
        }
        const auto bytes = co_await as_result(with->socket.read_some());
        if (!bytes) {
            co_return co_await fail_with(failure_of(bytes));
        }
        with->engine.receive(*bytes);
    }
}

/// Returns the message of `error` without the text of its code, and with a colon before it; empty if nothing is left.
[[nodiscard]] std::string cause_of(const std::exception_ptr& error) {
    const std::system_error* const found = detail::exception_in<std::system_error>(error);
    if (found == nullptr) {
        return {};
    }
    std::string cause = found->what();
    cause.resize(cause.size() - std::min(cause.size(), found->code().message().size() + 2));
    return cause.empty() ? cause : ": " + cause;
}

/// Receives until `take(connection)` returns a `Value`: data or a number of bytes, like tls_connection::take().
template <class Value, class Take>
task<Value> read_next(shared_connection from, Take take) {
    // Without the socket, nothing else counts this read. Small reads, or reads after the end or a failure, would then
    // block the loop.
    if (is_usable(from) && !from->needs_input() && !from->socket.owner().take_read_budget()) {
        const auto resumed = co_await as_result(yield());
        if (!resumed) {
            co_return failure_of(resumed);
        }
    }
    for (;;) {
        if (!is_usable(from)) {
            co_return not_usable();
        }
        if (const std::optional<Value> taken = take(*from)) {
            co_return *taken;
        }
        if (std::optional<failure> reason = from->engine.read_failure()) {
            co_return std::move(*reason);
        }
        const auto bytes = co_await as_result(from->socket.read_some());
        if (bytes) {
            from->engine.receive(*bytes);
        } else if (!from->receive_reset(bytes.error())) {
            co_return failure_of(bytes);
        }
    }
}

[[nodiscard]] task<std::size_t> read_nothing() {
    co_return 0;
}

[[nodiscard]] task<std::size_t> read_into(shared_connection from, std::span<std::byte> out) {
    if (out.empty()) {
        return read_nothing();
    }
    return read_next<std::size_t>(std::move(from), [out](tls_connection& own) { return own.take_into(out); });
}

// --- Writing.

/// The data that a write has not queued yet. If only a part was queued, the destructor ends the sending side: the peer
/// would take any later data for the rest.
class unqueued_data {
public:
    unqueued_data(stream& socket, std::span<const std::byte> data) noexcept
        : rest(data), socket_(socket), size_(data.size()) {}

    unqueued_data(const unqueued_data&) = delete;
    unqueued_data& operator=(const unqueued_data&) = delete;

    ~unqueued_data() {
        if (!rest.empty() && rest.size() < size_ && socket_.is_open()) {
            socket_.abort_send();
        }
    }

    std::span<const std::byte> rest;

private:
    stream& socket_;
    const std::size_t size_;
};

/// Queues `data` as room becomes free.
[[nodiscard]] task<> write_all(shared_connection to, std::span<const std::byte> data) {
    if (to == nullptr || !to->is_writable()) {
        const failure reason = to == nullptr ? not_usable() : to->write_failure();
        // A task that goes on writing after a failure must neither block the loop nor miss its stop.
        if (is_usable(to) && !to->socket.owner().take_inline_budget()) {
            const auto resumed = co_await as_result(yield());
            if (!resumed) {
                co_return co_await fail_with(failure_of(resumed));
            }
        }
        co_return co_await fail_with(reason);
    }
    const auto turn = co_await as_result(to->writing.acquire());
    if (!turn) {
        co_return co_await fail_with(failure_of(turn));
    }
    unqueued_data left(to->socket, data);
    while (to->is_writable()) {
        // Whole records need no copy.
        const std::size_t room = to->room();
        const std::size_t part =
            left.rest.size() <= room ? left.rest.size() : room - room % detail::tls_engine::record_bytes_max;
        to->append(left.rest.first(part));
        left.rest = left.rest.subspan(part);
        if (left.rest.empty()) {
            co_return;
        }
        to->seal();
        const auto flushed = co_await as_result(to->socket.flush());
        if (!flushed) {
            co_return co_await fail_with(failure_of(flushed));
        }
    }
    co_return co_await fail_with(to->write_failure());
}

/// Waits for the earlier writes. With `ends_output`, also sends close_notify.
[[nodiscard]] task<> flush_all(shared_connection to, bool ends_output) {
    if (!is_usable(to)) {
        co_return co_await fail_with(not_usable());
    }
    // Even an acquire() that succeeds may let other tasks run first. Their writes must wait.
    to->gathered.allow(0);
    {
        const auto turn = co_await as_result(to->writing.acquire());
        if (!turn || !is_usable(to)) {
            const failure reason = turn ? not_usable() : failure_of(turn);
            co_return co_await fail_with(reason);
        }
        to->seal();
        if (ends_output) {
            to->end_output();
            to->engine.close();
            to->has_queued_close_notify = !to->engine.has_failed();
        }
        if (to->engine.has_failed()) {
            const failure reason(to->engine.error());
            co_return co_await fail_with(reason);
        }
    }
    const auto flushed = co_await as_result(to->socket.flush());
    if (!flushed) {
        co_return co_await fail_with(failure_of(flushed));
    }
    to->allow_clean_end();
}

// --- Closing.

void close_in_background(const shared_connection& gone) noexcept {
    if (!is_usable(gone)) {
        return;
    }
    // In a forked child, the connection belongs to the parent.
    if (gone->socket.owner().backend().is_usable()) {
        gone->end_output();
        gone->allow_clean_end();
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
        co_return failure(errc::closed, "TLS handshake");
    }
    const std::string address = socket.peer_address();
    std::optional<detail::tls_engine::target> server;
    if (server_name) {
        server = detail::tls_engine::target{*server_name, address, checks_name};
    }
    tls_stream made(std::make_shared<tls_connection>(std::move(socket), setup, server));
    tls_connection* const connection = made.connection_.get();
    const nanoseconds timeout = setup->options().handshake_timeout;
    const auto shaken = co_await as_result(with_deadline(complete_handshake(connection), timeout));
    if (shaken) {
        // Many clients, such as curl 7, take a mere end of the connection for success. None overlooks a reset.
        connection->socket.set_incomplete(setup->options().requires_close_notify);
        co_return made;
    }
    const std::string what =
        "TLS handshake with " + (server_name ? *server_name + " at " + address : address);
    if (shaken.error() == errc::timed_out) {
        co_return failure(tls_errc::handshake_timed_out, what);
    }
    co_return failure(shaken.error(), what + cause_of(connection->engine.error()));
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
    return read_next<std::span<const std::byte>>(connection_, [](tls_connection& own) { return own.take(); });
}

task<std::size_t> tls_stream::read(std::span<std::byte> out) {
    return read_into(connection_, out);
}

task<> tls_stream::read_exactly(std::span<std::byte> out) {
    // The first function keeps the connection alive.
    return detail::read_exactly(
        out, [from = connection_](std::span<std::byte> rest) { return read_into(from, rest); },
        [from = connection_.get()](std::span<const std::byte> data) { from->put_back(data); });
}

void tls_stream::put_back(std::span<const std::byte> data) noexcept {
    if (is_usable(connection_)) {
        connection_->put_back(data);
    }
}

std::optional<std::span<const std::byte>> tls_stream::try_read_some() {
    tls_connection& from = opened(connection_);
    for (;;) {
        if (const auto data = from.take()) {
            return data;
        }
        if (const std::optional<failure> reason = from.engine.read_failure()) {
            reason->raise();
        }
        stream::read_some_awaiter reading = from.socket.read_some();
        if (!reading.await_ready()) {
            return std::nullopt;
        }
        if (!reading.await_failed()) {
            from.engine.receive(reading.await_resume());
        } else if (const failure reason = reading.await_failure(); !from.receive_reset(reason.code())) {
            reason.raise();
        }
    }
}

bool tls_stream::write_awaiter::try_append() const {
    return to_ != nullptr && to_->try_append(data_);
}

task<> tls_stream::write_awaiter::write_later() const {
    return write_all(to_ != nullptr ? to_->shared_from_this() : nullptr, data_);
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
    const auto flushed = co_await as_result(flush_all(closing, true));
    close_in_background(closing);
    if (!flushed) {
        co_return co_await fail_with(failure_of(flushed));
    }
}

bool tls_stream::is_open() const noexcept {
    return is_usable(connection_);
}

void tls_stream::reset() noexcept {
    if (const shared_connection gone = std::move(connection_)) {
        gone->socket.reset();
    }
}

std::size_t tls_stream::queued_bytes() const noexcept {
    return connection_ != nullptr ? connection_->queued_bytes() : 0;
}

const stream& tls_stream::socket() const {
    return opened(connection_).socket;
}

} // namespace phoenix::net
