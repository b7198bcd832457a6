#include <phoenix/net/stream.hpp>

#include <phoenix/net/error.hpp>
#include <phoenix/net/sleep.hpp>

#include "kernel/op_awaiter.hpp"
#include "kernel/socket.hpp"

#include <fmt/format.h>

#include <system_error>

namespace phoenix::net {

namespace {

detail::stream_core& opened(detail::stream_core* core) {
    if (core == nullptr) {
        throw_error(errc::closed, "the stream was closed or moved from");
    }
    return *core;
}

} // namespace

stream::stream(loop& owner, handle& connection, const stream_options& options) try
    : core_(new detail::stream_core(owner, connection, options)) {
} catch (...) {

    owner.backend().release(connection, true);
}

stream stream::adopt(loop& owner, released_stream connection, const stream_options& options) {
    options.validate();
    detail::prepare_adopted(connection.socket.get(), false);
    stream adopted(owner, owner.backend().attach(std::move(connection.socket)), options);
    owner.backend().configure(adopted.core_->connection(), options);
    adopted.core_->assume_output();
    if (!connection.unread.empty()) {
        adopted.put_back(connection.unread);
    }
    return adopted;
}

task<released_stream> stream::release() {
    if (is_open() && native_descriptor() < 0) {
        throw_error(errc::not_supported, "release a stream: simulated nodes have no descriptors");
    }
    for (;;) {
        co_await flush();
        if (opened(core_).is_at_rest()) {
            break;
        }
        core_->receiver().interrupt();
        if (core_->is_at_rest()) {
            // A reader was dismissed. It may have bytes to put back, as read_exactly() does.
            co_await yield();
        } else {
            co_await core_->next_change();
        }
    }
    // The kernel reports an error only once, so the next owner would take a broken connection for an ended one.
    detail::stream_receiver& input = core_->receiver();
    input.throw_if_failed();
    // The duplicate keeps the connection open while the driver closes its own descriptor in the usual way.
    released_stream released{detail::duplicate(native_descriptor())};
    while (input.is_ready()) {
        const std::span<const std::byte> data = input.take();
        if (data.empty()) {
            break;
        }
        released.unread.insert(released.unread.end(), data.begin(), data.end());
    }
    let_go(detail::close_mode::detach);
    co_return released;
}

task<> stream::read_exactly(std::span<std::byte> out) {
    std::size_t filled = 0;
    try {
        while (filled < out.size()) {
            const std::span<std::byte> rest = out.subspan(filled);
            const std::size_t taken = co_await read(rest);
            if (taken == 0) {
                throw_error(errc::end_of_stream, fmt::format("expected {} more bytes", rest.size()));
            }
            filled += taken;
        }
    } catch (...) {
        if (filled > 0 && core_ != nullptr) {
            core_->receiver().put_back(out.first(filled));
        }
        throw;
    }
}

task<> stream::shutdown_send() {
    const bool was_open = opened(core_).sender().can_send();
    // Refuses further writes, which would come after the end of the stream.
    core_->sender().close();
    try {
        co_await flush();
        detail::stream_core& core = opened(core_);
        const int result = core.owner().backend().shutdown_send(core.connection());
        if (result < 0) {
            throw_error(detail::result_error(result), "shut down the sending side");
        }
    } catch (...) {
        if (was_open && core_ != nullptr) {
            core_->sender().reopen();
        }
        throw;
    }
}

task<> stream::close() {
    try {
        co_await flush();
    } catch (...) {
        let_go();
        throw;
    }
    let_go();
}

endpoint stream::local_endpoint() const {
    detail::stream_core& core = opened(core_);
    return core.owner().backend().local_endpoint(core.connection());
}

endpoint stream::peer_endpoint() const {
    detail::stream_core& core = opened(core_);
    return core.owner().backend().peer_endpoint(core.connection());
}

std::string stream::peer_address() const {
    try {
        return peer_endpoint().to_string();
    } catch (const std::system_error&) {
        // The kernel forgets the address once the peer has reset the connection.
        return "an unknown address";
    }
}

int stream::native_descriptor() const noexcept {
    return core_ != nullptr ? core_->owner().backend().native_descriptor(core_->connection()) : -1;
}

} // namespace phoenix::net
