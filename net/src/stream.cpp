#include <phoenix/net/stream.hpp>

#include <phoenix/net/error.hpp>
#include <phoenix/net/result.hpp>
#include <phoenix/net/sleep.hpp>

#include "kernel/op_awaiter.hpp"
#include "kernel/socket.hpp"
#include "read_exactly.hpp"

#include <system_error>

namespace phoenix::net {

namespace {

[[nodiscard]] detail::failure not_open() noexcept {
    return {errc::closed, "the stream was closed or moved from"};
}

detail::stream_core& opened(detail::stream_core* core) {
    if (core == nullptr) {
        not_open().raise();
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
    const auto give_back = [this](std::span<const std::byte> data) {
        put_back(data);
    };
    return detail::read_exactly(out, [this](std::span<std::byte> rest) { return read(rest); }, give_back);
}

task<> stream::shutdown_send() {
    if (!is_open()) {
        co_return co_await detail::fail_with(not_open());
    }
    const bool was_open = core_->sender().can_send();
    // Refuses further writes, which would come after the end of the stream.
    core_->sender().close();
    const auto flushed = co_await as_result(flush());
    if (!is_open()) {
        const detail::failure reason = flushed ? not_open() : detail::failure_of(flushed);
        co_return co_await detail::fail_with(reason);
    }
    const int status = flushed ? owner().backend().shutdown_send(core_->connection()) : 0;
    if (!flushed || status < 0) {
        if (was_open) {
            core_->sender().reopen();
        }
        const detail::failure reason =
            flushed ? detail::failure(detail::result_error(status), "shut down the sending side")
                    : detail::failure_of(flushed);
        co_return co_await detail::fail_with(reason);
    }
}

task<> stream::close() {
    const auto flushed = co_await as_result(flush());
    let_go();
    if (!flushed) {
        co_return co_await detail::fail_with(detail::failure_of(flushed));
    }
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
