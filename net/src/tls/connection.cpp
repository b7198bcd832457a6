#include "tls/connection.hpp"

#include <phoenix/config.hpp>
#include <phoenix/net/error.hpp>

#include <algorithm>
#include <cstring>
#include <new>
#include <utility>

namespace phoenix::net::detail {

tls_connection::tls_connection(stream connected, std::shared_ptr<tls_setup> setup,
                               const std::optional<tls_engine::target>& server)
    : runnable(&seal_at_end_of_turn), socket(std::move(connected)),
      engine(std::move(setup), *this, socket.owner().wall_now(), server) {}

// --- Reading.

std::optional<std::span<const std::byte>> tls_connection::take() {
    if (!unread_.empty()) {
        return std::exchange(unread_, {});
    }
    record_pool& pool = engine.setup()->buffers;
    if (!engine.needs_input()) {
        if (!decrypted_) {
            decrypted_ = pool.take();
        }
        if (const std::optional<std::size_t> filled = take_into(*decrypted_)) {
            return std::span<const std::byte>(*decrypted_).first(*filled);
        }
    }
    returned_ = std::vector<std::byte>();
    pool.give_back(std::move(decrypted_));
    return std::nullopt;
}

std::optional<std::size_t> tls_connection::take_into(std::span<std::byte> out) {
    if (!unread_.empty()) {
        const std::size_t count = std::min(out.size(), unread_.size());
        std::memcpy(out.data(), unread_.data(), count);
        unread_ = unread_.subspan(count);
        return count;
    }
    returned_ = std::vector<std::byte>();
    // If the engine fails here, the next write must notice it.
    gathered.allow(0);
    const std::size_t filled = engine.read(out);
    return filled > 0 || engine.has_peer_closed() ? std::optional(filled) : std::nullopt;
}

bool tls_connection::receive_reset(std::error_code error) noexcept {
    if (error != std::errc::connection_reset || !engine.options().requires_close_notify) {
        return false;
    }
    engine.receive({});
    return true;
}

void tls_connection::put_back(std::span<const std::byte> data) noexcept {
    PHOENIX_ASSERT(unread_.empty(), "data is put back only after a read has taken all", unread_.size());
    try {
        // `data` may be a part of `returned_`.
        returned_ = std::vector<std::byte>(data.begin(), data.end());
        unread_ = returned_;
    } catch (const std::bad_alloc&) {
        gathered.allow(0);
        socket.reset();
    }
}

// --- Writing.

failure tls_connection::write_failure() const noexcept {
    if (!socket.is_open() || has_output_ended_) {
        return {errc::closed, "write"};
    }
    return engine.has_failed() ? failure(engine.error()) : failure(socket.write_error(), "write");
}

bool tls_connection::try_append(std::span<const std::byte> data) {
    gathered.allow(0);
    if (!is_writable() || writing.available() == 0 || data.size() > room()) {
        return false;
    }
    append(data);
    gathered.allow(room());
    return true;
}

void tls_connection::append(std::span<const std::byte> data) {
    constexpr std::size_t full = tls_engine::record_bytes_max;
    // Allocates first, so that a write is queued completely or not at all.
    if (!gathered.has_buffer() && data.size() % full != 0) {
        gathered.exchange_buffer(engine.setup()->buffers.take());
        scheduled_ = shared_from_this();
        socket.owner().at_end_of_turn(*this);
    }
    while (!data.empty()) {
        const std::span<const std::byte> part = data.first(std::min(data.size(), gathered.room()));
        data = data.subspan(part.size());
        if (part.size() == full) {
            engine.write(part);
            continue;
        }
        gathered.append(part);
        if (gathered.room() == 0) {
            seal();
        }
    }
}

void tls_connection::seal() {
    if (const std::span<const std::byte> data = gathered.take(); !data.empty() && !engine.has_failed()) {
        engine.write(data);
    }
}

void tls_connection::seal_at_end_of_turn(runnable& self) noexcept {
    const std::shared_ptr<tls_connection> here = std::move(static_cast<tls_connection&>(self).scheduled_);
    try {
        here->seal();
    } catch (...) { // NOLINT(bugprone-empty-catch): the engine keeps its error for the next call
    }
    here->engine.setup()->buffers.give_back(here->gathered.exchange_buffer(nullptr));
}

void tls_connection::send(std::span<const std::byte> bytes) {
    if (socket.is_open()) {
        socket.enqueue(bytes);
    }
}

void tls_connection::end_output() noexcept {
    has_output_ended_ = true;
    try {
        seal();
    } catch (...) { // NOLINT(bugprone-empty-catch): the engine keeps its error for the next call
    }
}

void tls_connection::allow_clean_end() noexcept {
    if (has_queued_close_notify && socket.is_open()) {
        socket.set_incomplete(false);
    }
}

} // namespace phoenix::net::detail
