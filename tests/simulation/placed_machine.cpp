#include "placed_machine.hpp"

#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include "base/failure.hpp"
#include "cluster_run.hpp"
#include "packing.hpp"

#include <algorithm>
#include <chrono>

namespace phoenix::simulation {

namespace {

[[nodiscard]] net::task<> serve_placed(net::scope& children, placed_machine* self) {
    if (self->on_start) {
        self->on_start(children);
    }
    co_await self->running->run();
}

[[nodiscard]] net::task<> run_placed(net::sim::node* on, placed_machine* self) {
    for (bool is_ready = self->options.directory.size() <= 1; !is_ready;) {
        const std::string failure =
            co_await replication::failure_of(ensure_directory(self->options.directory));
        is_ready = failure.empty();
        const std::chrono::milliseconds pause(is_ready ? 0 : 100);
        co_await net::sleep_for(pause);
    }
    replication::node peer(on->here(), self->types, self->options);
    self->placed.emplace(peer, self->layout);
    self->running = &peer;
    const replication::scope_exit guard([self] {
        if (self->on_end) {
            self->on_end();
        }
        self->running = nullptr;
    });
    co_await net::with_scope(&serve_placed, self);
}

} // namespace

placed_service::placed_service(replication::node& node, const replication::keyspace_options& layout)
    : space(node.open_keyspace(layout)),
      increment(space.define<crdt::pn_counter, std::int64_t>(
          "increment", [](auto counter, std::int64_t amount) { counter.increment(amount); })),
      set(space.define<placed_text, std::string>(
          "set", [](auto text, const std::string& value, crdt::timestamp now) { text.set(value, now); })) {}

placed_machine::placed_machine(node_id id, std::uint64_t initial_members) {
    types.add<crdt::pn_counter>("pn_counter");
    types.add<placed_text>("text");
    options.id = id;
    vary_packing(options);
    options.cluster = "placement";
    options.secret = "a secret of some length";
    options.security.frames = replication::frame_authentication::off;
    options.listen = net::endpoint::any_v4(7000);
    for (std::uint64_t other = 1; other <= std::max<std::uint64_t>(id, initial_members); ++other) {
        if (other != id) {
            options.peers.push_back("10.0.0." + std::to_string(other) + ":7000");
        }
    }
}

void placed_machine::start_in(net::sim::world& world, const net::loop_options& loop) {
    node = &world.add_node([this](net::sim::node& on) { return run_placed(&on, this); }, loop);
}

} // namespace phoenix::simulation
