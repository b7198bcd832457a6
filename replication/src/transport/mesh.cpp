#include "transport/mesh.hpp"

#include <phoenix/config.hpp>
#include <phoenix/net/with_scope.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace phoenix::replication {

mesh::mesh(net::loop& owner, handshake_options who, session_options options, mesh_handler& handler)
    : state_(owner, std::move(who), std::move(options), handler),
      handshaker_(owner, state_.who, state_.options, handler, state_.counters, state_.credentials.get()),
      host_(state_, handshaker_), acceptor_(state_, host_), opener_(state_, host_, acceptor_),
      discovery_(owner, state_.sessions, opener_, state_.options), relay_(state_),
      router_(state_, host_, opener_, discovery_, relay_, handshaker_.storm()), credentials_(state_, host_) {
    handshaker_.set_relay(relay_);
    announce_feature(codec::feature::throttling | codec::feature::routing);
}

std::vector<target_status> mesh::targets() const {
    std::vector<target_status> all = discovery_.status();
    router_.attribute(all);
    const auto is_own = [this](const std::string& text) {
        return !text.empty() && (own_names_.contains(text) || address() == text);
    };
    for (target_status& each : all) {
        // A name with several addresses stands for other nodes, too.
        if (each.is_missing() && each.node == 0 &&
            (is_own(each.address) ||
             (is_own(each.name) && std::ranges::count(all, each.name, &target_status::name) == 1))) {
            each.is_self = each.is_local = true;
            each.failure.clear();
        }
    }
    return all;
}

void mesh::add_own_name(const std::string& name) {
    constexpr std::size_t names_max = 64;
    if (!name.empty() && own_names_.size() < names_max && own_names_.insert(name).second) {
        state_.handler.targets_changed();
    }
}

net::task<> mesh::run() {
    co_await net::with_scope(&mesh::serve, this);
}

net::task<> mesh::serve(net::scope& children, mesh* self) {
    self->host_.run_in(children, self->router_);
    self->acceptor_.run_in(children);
    children.spawn(self->discovery_.run());
    children.spawn(self->router_.run());
    if (self->credentials_.is_needed()) {
        children.spawn(self->credentials_.run());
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
