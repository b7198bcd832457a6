#include "transport/mesh.hpp"

#include <phoenix/config.hpp>
#include <phoenix/net/with_scope.hpp>

#include <fmt/format.h>

#include <utility>

namespace phoenix::replication {

mesh::mesh(net::loop& owner, handshake_options who, session_options options, mesh_handler& handler)
    : state_(owner, std::move(who), std::move(options), handler),
      handshaker_(owner, state_.who, state_.options, handler, state_.counters, state_.credentials.get()),
      host_(state_, handshaker_), acceptor_(state_, host_), opener_(state_, host_, acceptor_),
      discovery_(owner, state_.sessions, opener_, state_.options), relay_(state_),
      router_(state_, host_, opener_, discovery_, relay_, handshaker_.storm()), certificates_(state_, host_) {
    handshaker_.set_relay(relay_);
    announce_feature(codec::feature::throttling | codec::feature::routing);
}

std::vector<target_status> mesh::targets() const {
    std::vector<target_status> all = discovery_.status();
    router_.attribute(all);
    return all;
}

net::task<> mesh::run() {
    co_await net::with_scope(&mesh::serve, this);
}

net::task<> mesh::serve(net::scope& children, mesh* self) {
    self->host_.run_in(children, self->router_);
    self->acceptor_.run_in(children);
    children.spawn(self->discovery_.run());
    children.spawn(self->router_.run());
    if (self->state_.credentials) {
        children.spawn(self->certificates_.run());
    }
    co_await children.join();
}

void mesh::set_self(const crdt::replica_id& self) {
    PHOENIX_ASSERT(self.node == state_.who.self.node, "a node keeps its id in all its incarnations",
                   self.node, state_.who.self.node);
    state_.who.self = self;
    host_.close_all(close_reason::replaced, fmt::format("node {} began another incarnation", self.node));
}

} // namespace phoenix::replication
