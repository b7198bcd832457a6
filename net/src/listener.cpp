#include <phoenix/net/listener.hpp>

#include <phoenix/net/error.hpp>

#include "kernel/socket.hpp"

namespace phoenix::net {

namespace {

handle& open_listener(loop& owner, const endpoint& local, const listener_options& options) {
    options.validate();
    if (options.permissions && (!local.is_unix() || local.is_abstract())) {
        throw_error(errc::invalid_options,
                    "listener_options.permissions: expected the path of a Unix socket, found " +
                        local.to_string());
    }
    return owner.backend().open_listener(local, options);
}

detail::listener_core* make_core(loop& owner, handle& source, const stream_options& accepted,
                                 bool configures) {
    try {
        return new detail::listener_core(owner, source, accepted, configures);
    } catch (...) {
        owner.backend().release(source, false);
        throw;
    }
}

detail::listener_core& opened(detail::listener_core* core) {
    if (core == nullptr) {
        throw_error(errc::closed, "the listener was closed or moved from");
    }
    return *core;
}

} // namespace

listener::listener(loop& owner, const endpoint& local, const listener_options& options)
    : core_(make_core(owner, open_listener(owner, local, options), options.accepted,
                      detail::accepted_needs_apply(options.accepted, local.family()))) {}

listener listener::adopt(loop& owner, released_listener released, const stream_options& accepted) {
    listener_options{.accepted = accepted}.validate();
    detail::prepare_adopted(released.socket.get(), true);
    // Options of the socket would not reach the connections that wait already, such as the one that made systemd start
    // the program. So each connection is configured.
    listener adopted(make_core(owner, owner.backend().attach(std::move(released.socket)), accepted, true));
    if (released.accepted) {
        adopted.core_->put_back(owner.backend().attach(std::move(released.accepted)));
    }
    return adopted;
}

released_listener listener::release() {
    const driver& backend = opened(core_).owner().backend();
    if (native_descriptor() < 0) {
        throw_error(errc::not_supported, "release a listener: simulated nodes have no descriptors");
    }
    // The duplicates keep the sockets open while the driver closes its own descriptors in the usual way.
    released_listener released{detail::duplicate(native_descriptor())};
    if (handle* const pending = core_->pending()) {
        released.accepted = detail::duplicate(backend.native_descriptor(*pending));
    }
    close();
    return released;
}

endpoint listener::local_endpoint() const {
    detail::listener_core& core = opened(core_);
    return core.owner().backend().local_endpoint(core.socket());
}

int listener::native_descriptor() const noexcept {
    return core_ != nullptr ? core_->owner().backend().native_descriptor(core_->socket()) : -1;
}

stream listener::accept_awaiter::await_resume() {
    detail::listener_core& core = finish("accept");
    handle& connection = core.take();
    stream accepted(core.owner(), connection, core.accepted_options());
    if (core.configures()) {
        core.owner().backend().configure(connection, core.accepted_options());
    }
    return accepted;
}

} // namespace phoenix::net
