// A user's program, written for Phoenix 1.0. Every later 1.x release must compile it unchanged.
// With boost_asio.cpp, it includes every supported header. lint/package only compiles it, and never runs it.
#include <phoenix/bench/run.hpp>
#include <phoenix/codec/compression.hpp>
#include <phoenix/codec/crc32c.hpp>
#include <phoenix/codec/error.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/config.hpp>
#include <phoenix/crdt/append_log.hpp>
#include <phoenix/crdt/bounded_counter.hpp>
#include <phoenix/crdt/byte_stream.hpp>
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/composite.hpp>
#include <phoenix/crdt/conflict/manual.hpp>
#include <phoenix/crdt/conflict/semantic.hpp>
#include <phoenix/crdt/conflict/strategy.hpp>
#include <phoenix/crdt/conflict/versioned.hpp>
#include <phoenix/crdt/convert.hpp>
#include <phoenix/crdt/diff.hpp>
#include <phoenix/crdt/dot_vector.hpp>
#include <phoenix/crdt/encoded.hpp>
#include <phoenix/crdt/error.hpp>
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/explain.hpp>
#include <phoenix/crdt/extreme_register.hpp>
#include <phoenix/crdt/flag.hpp>
#include <phoenix/crdt/gc.hpp>
#include <phoenix/crdt/grow_counter.hpp>
#include <phoenix/crdt/grow_set.hpp>
#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/crdt/kept.hpp>
#include <phoenix/crdt/lattice.hpp>
#include <phoenix/crdt/laws.hpp>
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/crdt/memberwise.hpp>
#include <phoenix/crdt/memory.hpp>
#include <phoenix/crdt/mv_register.hpp>
#include <phoenix/crdt/operation_log.hpp>
#include <phoenix/crdt/operations.hpp>
#include <phoenix/crdt/or_map.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/crdt/record.hpp>
#include <phoenix/crdt/register.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/crdt/resettable.hpp>
#include <phoenix/crdt/resettable_counter.hpp>
#include <phoenix/crdt/rw_set.hpp>
#include <phoenix/crdt/sequence.hpp>
#include <phoenix/crdt/slice.hpp>
#include <phoenix/crdt/strings.hpp>
#include <phoenix/crdt/two_phase_set.hpp>
#include <phoenix/crdt/version_vector.hpp>
#include <phoenix/net/asio/asio_driver.hpp>
#include <phoenix/net/asio/bridge.hpp>
#include <phoenix/net/background.hpp>
#include <phoenix/net/byte_stream.hpp>
#include <phoenix/net/channel.hpp>
#include <phoenix/net/connect.hpp>
#include <phoenix/net/cpu_set.hpp>
#include <phoenix/net/datagram.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/descriptor.hpp>
#include <phoenix/net/driver.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/line_reader.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/log.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/metrics.hpp>
#include <phoenix/net/offload.hpp>
#include <phoenix/net/parse_number.hpp>
#include <phoenix/net/result.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/serve.hpp>
#include <phoenix/net/shielded.hpp>
#include <phoenix/net/signals.hpp>
#include <phoenix/net/sim/journal.hpp>
#include <phoenix/net/sim/plan.hpp>
#include <phoenix/net/sim/random.hpp>
#include <phoenix/net/sim/scenario.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/socket_options.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/net/tls/any_stream.hpp>
#include <phoenix/net/tls/context.hpp>
#include <phoenix/net/tls/serve.hpp>
#include <phoenix/net/tls/stream.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/udp_socket.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/accept_clients.hpp>
#include <phoenix/replication/admin.hpp>
#include <phoenix/replication/agents/accept_clients.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/agents/field.hpp>
#include <phoenix/replication/agents/policy.hpp>
#include <phoenix/replication/backup.hpp>
#include <phoenix/replication/call_options.hpp>
#include <phoenix/replication/causal.hpp>
#include <phoenix/replication/client.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/daemon.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/events.hpp>
#include <phoenix/replication/expiry.hpp>
#include <phoenix/replication/flags.hpp>
#include <phoenix/replication/flatbuffer.hpp>
#include <phoenix/replication/health.hpp>
#include <phoenix/replication/inspection.hpp>
#include <phoenix/replication/keyspace.hpp>
#include <phoenix/replication/merkle_tree.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/node_thread.hpp>
#include <phoenix/replication/object.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/presence.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/pubsub.hpp>
#include <phoenix/replication/raft/group.hpp>
#include <phoenix/replication/raft/kv.hpp>
#include <phoenix/replication/raft/kv_store.hpp>
#include <phoenix/replication/raft/state_machine.hpp>
#include <phoenix/replication/result.hpp>
#include <phoenix/replication/rpc.hpp>
#include <phoenix/replication/state_compression.hpp>
#include <phoenix/replication/status.hpp>
#include <phoenix/replication/supervision.hpp>
#include <phoenix/replication/telemetry.hpp>
#include <phoenix/replication/testing.hpp>
#include <phoenix/replication/type_registry.hpp>
#include <phoenix/replication/types.hpp>
#include <phoenix/replication/view.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <iostream>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <system_error>
#include <vector>

namespace shop {

using namespace phoenix;
using namespace phoenix::replication;
using namespace std::chrono_literals;

// --- The types and interfaces that a user implements.

struct address {
    static constexpr bool is_memberwise = true;
    std::string city;
    std::int32_t floor = 0;

    bool operator==(const address&) const = default;
};

/// A lattice: merging keeps the higher bid.
struct best_bid {
    std::uint64_t cents = 0;

    best_bid offer(std::uint64_t amount) { return delta_and_merge({amount}); }

    best_bid delta_and_merge(const best_bid& other) {
        const best_bid delta = other.leq(*this) ? best_bid() : other;
        join(other);
        return delta;
    }

    void join(const best_bid& other) { cents = std::max(cents, other.cents); }

    bool leq(const best_bid& other) const { return cents <= other.cents; }

    bool is_bottom() const { return cents == 0; }

    bool operator==(const best_bid&) const = default;

    void write(crdt::byte_writer& out) const { crdt::write_value(out, cents); }

    static best_bid read(crdt::byte_reader& in) { return {crdt::read_value<std::uint64_t>(in)}; }
};

struct ticket_machine final : raft::state_machine {
    std::uint64_t sold = 0;

    void validate(std::span<const std::byte> data) const override {
        static_cast<void>(crdt::decode<std::uint32_t>(data));
    }

    std::vector<std::byte> apply(const raft::command& command) override {
        sold += crdt::decode<std::uint32_t>(command.data);
        return crdt::encode(sold);
    }

    void snapshot(crdt::byte_writer& out) const override { crdt::write_value(out, sold); }

    void restore(crdt::byte_reader& in) override { sold = crdt::read_value<std::uint64_t>(in); }
};

struct till {
    agents::field<counter> sales{agents::policy::request_count};
    agents::field<std::string> cashier{agents::policy::configuration};
};

using names = set<std::string>;

constexpr rpc_method<std::string, std::uint64_t> quote{"quote"};

// --- The uses of a node.

net::task<> use_objects(node& node) {
    auto guests = node.open<names>("guests");
    const subscription watching = guests.on_change([](const names& all, const change_event<names>& event) {
        std::cout << event.key << ": " << event.added.size() << " of " << all.size() << " are new\n";
    });
    guests.update([](auto all) { all.add("ann"); });
    guests.expire_after(1h);

    auto office = node.open<value<address>>("office");
    office.update([](auto place) { place.set({"Oslo", 3}); });
    auto orders = node.open<map<std::string, std::string>>("orders");
    orders.update([](auto table) { table.put("ann", "sencha"); });
    auto bid = node.open<best_bid>("teapot");
    bid.update([](best_bid& state, const crdt::replica_id&) { return state.offer(900); });

    const std::string* order = orders->find("ann");
    std::cout << guests->contains("ann") << office->get_or({}).city << *order << bid->cents << '\n';
    orders.remove();

    const key_page page = co_await or_throw(node.list<names>("g"));
    std::cout << page.keys.size() << " lists\n";
}

net::task<> use_levels(node& node) {
    auto hits = node.open<counter>("hits");
    const auto increment = [](auto count) {
        count.increment();
    };
    const auto written = co_await hits.update(increment, consistency_level::majority.durable());
    if (written.outcome == outcome::rejected && written.error == error_kind::try_later) {
        std::cout << written.reason << '\n';
    }
    co_await or_throw(node.read_barrier(consistency_level::all));
    co_await or_throw(node.until_durable());

    const causal_token token = causal_token::parse(node.token().to_string());
    co_await or_throw(node.reach(token, 1s));
    std::cout << hits->value() << " hits\n";
}

net::task<> boil(const raft::kv::held_lock& lock) {
    std::cout << "the kettle has the number " << lock.fencing_number() << '\n';
    co_await net::sleep_for(1ms);
}

net::task<> use_raft(node& node, raft::group tickets) {
    raft::kv settings = node.open_kv("settings");
    co_await or_throw(settings.with_lock("kettle", "ann", 10s, boil));

    raft::kv::transaction launch;
    launch.expect("route", raft::kv::absent).put("route", "10.0.0.7").remove("beta");
    result<raft::kv::receipt> done = co_await settings.commit(launch);
    if (done.outcome == outcome::unknown) {
        done = co_await settings.resolve(done.value.id);
    }
    const auto route = co_await settings.read("route");
    std::cout << (done.error == errc::conflict) << route.value_or_throw().found.has_value() << '\n';

    const std::uint32_t seats = 10;
    const result<raft::receipt> booked = co_await tickets.propose(crdt::encode(seats));
    std::cout << crdt::decode<std::uint64_t>(booked.value_or_throw().reply) << " tickets\n";
    co_await or_throw(tickets.catch_up());
}

net::task<> use_keyspace(keyspace& carts, keyspace_operation<names, std::string> add) {
    const consistency_level majority = consistency_level::majority;
    causal_token token;
    const call_options session(majority, 5s, &token);
    const auto added = co_await carts.update(add, "cart:17", "tea", expiry::after(1h), session);
    added.throw_if_failed();
    const result<names> found = co_await carts.read<names>("cart:17", session);
    std::cout << found.value_or_throw().size() << " in the cart\n";
}

net::task<> use_agent(node& node) {
    agents::agent<till> front = node.open_agent<till>("front");
    const auto sell = [](auto count) {
        count.increment();
    };
    co_await or_throw(front.sales.update(sell));
    co_await or_throw(front.cashier.set("ann"));
    const auto taken = co_await front.snapshot();
    std::cout << taken.value_or_throw()[&till::cashier] << " is at the till\n";
}

net::task<> use_messages(node& node, node_id peer) {
    auto lobby = node.open_presence<std::string>("lobby");
    const auto watching = lobby.on_change([](presence_event event, const auto& user) {
        std::cout << user.value << (event == presence_event::joined ? " joins\n" : " is busy or gone\n");
    });
    const auto entry = lobby.join("ann");

    const subscription reading = node.channels().subscribe(
        "news", [](const channel_message& got) { std::cout << got.payload << '\n'; });
    co_await node.channels().until_subscribed();
    std::cout << node.channels().publish("news", "tea is ready") << " receivers\n";

    const std::string item = "tea";
    const result<std::uint64_t> price = co_await node.rpc().call(peer, quote, item, 1s);
    std::cout << price.value_or_throw() << " cents\n";
}

net::task<> use_backups(node& node, std::string path) {
    const backup_summary saved = co_await write_backup(node, path);
    const backup_summary found = co_await verify_backup(path);
    std::cout << saved.objects << " saved, " << found.bytes << " bytes\n";
}

net::task<> use_health(node& node) {
    const cluster_health health = co_await check_health(node);
    std::cout << to_string(health) << to_json(health) << '\n';
    if (health.level != health_level::ok) {
        for (const cluster_health::problem& problem : health.problems) {
            std::cout << to_string(problem.area) << ": " << problem.text << '\n';
        }
    }
    for (const cluster_health::member& member : health.members) {
        std::cout << "node " << member.id << (member.may_stop() ? " may stop\n" : " must stay\n");
    }
    const result<> allowed = co_await request_stop(node, 5s);
    std::cout << to_string(allowed) << ' ' << to_string(stop_result(node)) << '\n';
}

node_options options_of(node_id id, const std::string& directory, const std::string& backup = {}) {
    node_options options{.id = id, .cluster = "tea", .secret = "read this from a file"};
    options.listen = "127.0.0.1:790" + std::to_string(id == 1 ? 1 : 2);
    options.peers = {"127.0.0.1:7901", "127.0.0.1:7902"};
    options.members = {1, 2};
    options.directory = directory;
    options.restore_from = backup;
    options.bootstrap_expect = 2;
    return options;
}

agents::schema schema_of_shop() {
    type_registry types;
    types.add<best_bid>("best_bid", 1);
    types.add<counter>(durability::disk);
    agents::schema kinds(types.with_opened_types());
    kinds.add<till>("till");
    return kinds;
}

/// A node with the parts that each member must open.
struct server {
    server(net::loop& loop, const node_options& options)
        : member(loop, options, schema_of_shop()),
          tickets(member.open_group("tickets", std::make_shared<ticket_machine>())),
          carts(member.open_keyspace({.name = "carts", .shards = 8, .factor = 2})),
          add(carts.define<names, std::string>("add",
                                               [](auto items, const std::string& item) { items.add(item); })),
          serving(member.rpc().serve(quote, [](const std::string& item) { return 100 * item.size(); })) {
        static_cast<void>(member.open_kv("settings"));
        accept_client_writes<counter>(member);
    }

    node member;
    raft::group tickets;
    keyspace& carts;
    keyspace_operation<names, std::string> add;
    subscription serving;
};

net::task<> use_server(server& shop, node_id peer, std::string backup_path) {
    co_await shop.member.until_directory_read();
    co_await shop.member.caught_up();
    co_await use_objects(shop.member);
    co_await use_levels(shop.member);
    co_await use_raft(shop.member, shop.tickets);
    co_await use_keyspace(shop.carts, shop.add);
    co_await use_agent(shop.member);
    co_await use_messages(shop.member, peer);
    co_await use_backups(shop.member, backup_path);
    co_await use_health(shop.member);
}

void run_server(const node_options& options, node_id peer, const std::string& backup_path) {
    net::loop loop;
    server shop(loop, options);
    loop.run(net::when_any(net::until_signal(), shop.member.run(), use_server(shop, peer, backup_path)));
}

// --- A client, and a node on a thread of its own.

net::task<> use_client(client& client) {
    co_await client.caught_up();
    const auto hits = client.open<counter>("hits");
    const crdt::counter_operations::increment three{3};
    co_await or_throw(hits.update(three));
    std::cout << hits->value() << " hits at the client\n";
}

void run_client(const std::string& secret, const std::string& member) {
    net::loop loop;
    client client(loop, {.cluster = "tea", .secret = secret, .members = {member}});
    loop.run(net::when_any(client.run(), use_client(client)));
}

void run_thread(const node_options& options) {
    node_thread thread(options);
    thread.wait_until_caught_up();
    const view<counter> hits = thread.view_of<counter>("hits");
    thread.increment("hits").throw_if_failed();
    thread.update<names>("guests", [](auto all) { all.add("bob"); }).throw_if_failed();
    thread.flush().throw_if_failed();
    const cluster_health health = thread.call([](node& here) { return check_health(here); }).get();
    std::cout << hits->value() << " hits, " << health.summary << '\n';
    thread.stop();
}

} // namespace shop
