#include "placed_machine.hpp"

#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>

#include "base/failure.hpp"
#include "packing.hpp"

#include <algorithm>
#include <chrono>

namespace phoenix::simulation {

namespace {

[[nodiscard]] net::task<> serve_placed(net::scope& children, placed_machine* self) {
    if (self->spawn_clients) {
        self->spawn_clients(children);
    }
    co_await self->get()->run();
}

[[nodiscard]] net::task<> wait_for_directory(const placed_machine* self) {
    for (bool is_ready = self->options.directory.size() <= 1; !is_ready;) {
        const std::string failure =
            co_await replication::failure_of(ensure_directory(self->options.directory));
        is_ready = failure.empty();
        const std::chrono::milliseconds pause(is_ready ? 0 : 100);
        co_await net::sleep_for(pause);
    }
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
    options = scenario_options("placement", id,
                               test_cluster::addresses(std::max<std::uint64_t>(id, initial_members)));
    std::erase(options.peers, test_cluster::address_of(id));
    vary_packing(options);
    prepare = [this] {
        return wait_for_directory(this);
    };
    serve = [this](replication::node& peer) {
        placed.emplace(peer, layout);
        return net::with_scope(&serve_placed, this);
    };
}

} // namespace phoenix::simulation
