// The code that the pages in docs/ quote. tests/lint/check_documents.py keeps the quotations equal to it.
#include <phoenix/crdt/bounded_counter.hpp>
#include <phoenix/crdt/operation_log.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/crdt/record.hpp>
#include <phoenix/crdt/resettable.hpp>
#include <phoenix/net/connect.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/offload.hpp>
#include <phoenix/net/result.hpp>
#include <phoenix/net/shielded.hpp>
#include <phoenix/net/signals.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/udp_socket.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/causal.hpp>
#include <phoenix/replication/client.hpp>
#include <phoenix/replication/inspection.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/node_thread.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include "article.hpp"
#include "summaries.hpp"

#include <boost/test/unit_test.hpp>

#include <filesystem>
#include <functional>
#include <future>
#include <iostream>
#include <map>
#include <set>
#include <sstream>
#include <thread>

#include <unistd.h>

using namespace phoenix;
using namespace phoenix::replication;
using namespace std::chrono_literals;

BOOST_AUTO_TEST_SUITE(guides_test)

namespace {

using program = net::task<> (*)(node&);
using cart = crdt::or_set<std::string>;

node_options options_of(node_id id, const std::string& secret, const std::string& directory) {
    node_options options{.id = id, .cluster = "tea", .secret = secret};
    options.listen = "0.0.0.0:7900";
    options.peers = {"10.0.0.1:7900", "10.0.0.2:7900", "10.0.0.3:7900"};
    options.members = {1, 2, 3};
    options.directory = directory;
    options.bootstrap_expect = 3;
    return options;
}

net::task<> finish(node& node, program work, int& finished) {
    try {
        co_await work(node);
        ++finished;
    } catch (const std::exception& error) {
        BOOST_ERROR(error.what());
    }
}

net::task<> serve(net::sim::node& machine, program work, int& finished) {
    net::loop& loop = machine.here();
    const node_options options = options_of(node_id(machine.number()), "known to this test alone", "/");
    type_registry types;
    types.add<cart>("cart", 1);           // a name and a version of your choice
    types.add<counter>(durability::disk); // each change is written to disk at once
    node node(loop, types.with_opened_types(), options);
    co_await net::when_all(finish(node, work, finished), node.run());
}

/// Runs `work` to its end on each of three simulated nodes. It begins before node::run().
void on_three_nodes(program work) {
    int finished = 0;
    net::sim::world world(1);
    for (int machines = 0; machines < 3; ++machines) {
        world.add_node([&](net::sim::node& machine) { return serve(machine, work, finished); });
    }
    const bool have_finished = world.run_until([&] { return finished == 3; }, 60s);
    BOOST_TEST(have_finished);
}

net::task<> serve_with_opened_types(net::sim::node& machine) {
    node node(machine.here(), options_of(node_id(machine.number()), "known to this test alone", "/"));
    co_await node.run();
}

net::task<> serve_guest(net::loop& loop, std::string secret, program work, int& finished) {
    node_options options{.cluster = "tea", .secret = secret};
    options.peers = {"10.0.0.1:7900"};
    options.is_guest = true;
    node node(loop, co_await borrow_identity(options));
    co_await net::when_any(finish(node, work, finished), node.run());
}

/// Waits, in simulated time, until the other nodes have made their writes and these have arrived.
net::task<> settle() {
    co_await net::sleep_for(2s);
}

node_options lone_options() {
    return {.id = 1, .cluster = "tea", .secret = "known to this test alone"};
}

// --- The tutorial.

net::task<> work(node& node) {
    co_await node.caught_up(); // the node now has the data of its peers
    std::cout << node.open<counter>("hits")->value() << " hits so far\n";
}

net::task<> use_objects(node& node) {
    co_await node.caught_up();
    auto guests = node.open<set<std::string>>("guests");
    guests.update([](auto names) { names.add("ann"); });

    auto motto = node.open<value<std::string>>("motto");
    motto.update([](auto text) { text.set("tea first"); });

    auto orders = node.open<map<std::string, std::string>>("orders");
    orders.update([](auto table) { table.put("ann", "sencha"); });

    const bool is_invited = guests->contains("ann");
    const std::string slogan = motto->get_or("none");
    const std::string* order = orders->find("ann"); // null if absent
    BOOST_TEST(is_invited);
    BOOST_TEST(slogan == "tea first");
    BOOST_TEST((order != nullptr && *order == "sencha"));

    co_await settle();
    guests.remove();
    motto.expire_after(1s);
    co_await settle();
    BOOST_TEST(guests->empty());
    BOOST_TEST(motto->empty());
    BOOST_TEST(orders->size() == 1U);
}

net::task<> use_levels(node& node) {
    co_await node.caught_up();
    auto hits = node.open<counter>("hits");
    hits.update([](auto count) { count.increment(); });
    co_await or_throw(node.until_durable());

    const auto written =
        co_await hits.update([](auto count) { count.increment(); }, {consistency_level::majority, 1s});
    if (!written) {
        std::cerr << to_string(written) << '\n';
    }
    BOOST_TEST(written.is_ok());

    co_await settle();
    if (co_await node.read_barrier({consistency_level::majority, 1s})) {
        std::cout << hits->value() << '\n';
    }
    const auto fresh = co_await node.read_barrier({consistency_level::majority, 1s});
    BOOST_TEST(fresh.is_ok());
    BOOST_TEST(hits->value() == 6);

    const std::string cookie = node.token().to_string(); // after a user's request

    const causal_token token = causal_token::parse(cookie); // before the next one, on any node
    co_await or_throw(node.reach(token, 1s));
    BOOST_TEST(node.has_reached(token));
}

net::task<> use_stock(node& node) {
    co_await node.until_directory_read();
    if (node.self().node == 1) {
        node.open<crdt::bounded_counter<0>>("tea").update([](auto items) { items.increment(6); });
    }
    co_await settle();
    bool is_sold = false;

    auto tea = node.open<crdt::bounded_counter<0>>("tea");
    if (co_await tea.acquire(2, 1s)) {
        const auto sold =
            co_await tea.update([](auto items) { items.decrement(2); }, {consistency_level::majority, 1s});
        is_sold = sold.is_ok();
    }
    BOOST_TEST(is_sold);
}

net::task<> make_tea(const raft::kv::held_lock& lock) {
    std::cout << "the kettle is mine, with number " << lock.fencing_number() << '\n';
    co_await net::sleep_for(1s);
}

net::task<> use_lock(node& node) {
    raft::kv locks = node.open_kv("locks");
    co_await or_throw(locks.with_lock("kettle", "ann", 10s, make_tea));

    co_await net::sleep_for(5s);
    const auto holder = co_await locks.read("kettle");
    BOOST_TEST(!holder.value_or_throw().found.has_value());
}

net::task<> sweep(raft::kv jobs, const raft::kv::held_lock& lock) {
    for (;;) {
        const auto swept = co_await jobs.commit(raft::kv::transaction().expect(lock).put("swept", "today"));
        std::cout << to_string(swept) << '\n';
        co_await net::sleep_for(1min);
    }
}

net::task<> stand_for_janitor(raft::kv jobs, std::string name) {
    for (;;) {
        const result<> ended = co_await jobs.with_lock("janitor", name, 5s, std::bind_front(sweep, jobs));
        std::cout << "no longer the janitor: " << to_string(ended) << '\n';
    }
}

net::task<> run_job(std::string text) {
    std::cout << "running " << text << '\n';
    co_await net::sleep_for(7s);
}

/// Runs the jobs that no other worker has claimed. The claims end with the lease.
net::task<> run_jobs(raft::kv jobs, const raft::kv::held_lease& held) {
    const call_options patient = 1h; // the loss of the lease cancels the wait
    const result<raft::kv::page> listed = co_await jobs.list("job/");
    for (const raft::kv::item& job : listed.value.items) {
        const std::string claim = "claim/" + job.key;
        raft::kv::transaction take;
        take.expect(job.key, job.revision).expect(claim, raft::kv::absent).put(claim, "", held.lease());
        if (co_await jobs.commit(take, patient)) {
            co_await run_job(job.value);
            raft::kv::transaction finish;
            // A job that was submitted again meanwhile stays.
            finish.expect(held.lease()).expect(job.key, job.revision).remove(job.key).remove(claim);
            const auto finished = co_await jobs.commit(finish, patient);
            std::cout << job.key << ": " << to_string(finished) << '\n';
        }
    }
}

net::task<> be_worker(raft::kv jobs) {
    for (;;) {
        const result<> round = co_await jobs.with_lease(5s, std::bind_front(run_jobs, jobs));
        if (!round) {
            std::cerr << to_string(round) << '\n';
        }
        co_await net::sleep_for(1s);
    }
}

net::task<> use_kv(node& node) {
    raft::kv map = node.open_kv("map");
    co_await net::when_any(stand_for_janitor(map, "ann"), net::sleep_for(15s));

    std::map<std::string, std::string> routes;
    const subscription following =
        map.on_change_prefix("route/", [&](std::span<const raft::kv::event> events) {
            for (const raft::kv::event& each : events) {
                if (each.kind == change_kind::added || each.kind == change_kind::changed) {
                    routes[each.key] = each.value;
                } else {
                    routes.erase(each.key);
                }
            }
        });

    std::map<std::string, std::string> states;
    raft::kv::page page;
    do {
        page = co_await or_throw(map.list("worker/", page.next));
        for (const raft::kv::item& each : page.items) {
            states[each.key] = each.value;
        }
    } while (page.next);
    raft::kv::watcher workers = map.watch_prefix("worker/", page.watch_from);

    raft::kv::transaction launch;
    launch.expect("route/shop", raft::kv::absent).put("route/shop", "10.0.0.7").remove("route/beta");
    const result<raft::kv::receipt> done = co_await map.commit(launch);
    if (done.error == errc::conflict) {
        std::cout << done.value.key << " has revision " << done.value.found << '\n';
    }

    co_await or_throw(map.put("job/" + std::to_string(node.self().node), "tea"));
    co_await net::when_any(be_worker(map), net::sleep_for(25s));
    const raft::kv::page open = co_await or_throw(map.list("job/"));
    BOOST_TEST(open.items.empty());

    co_await or_throw(map.put("worker/7", "idle", expiry::after(10s)));
    const std::vector<raft::kv::event> changes = co_await workers.next();
    BOOST_TEST(changes.at(0).key == "worker/7");
    co_await net::sleep_for(1s);
    BOOST_TEST(routes.at("route/shop") == "10.0.0.7");
}

// --- The guides.

net::task<> use_events(node& node) {
    co_await node.caught_up();
    std::set<std::string> pool;
    auto backends = node.open<set<std::string>>("backends");
    const subscription watching = backends.on_change([&](const auto& /*all*/, const auto& event) {
        pool.insert(event.added.begin(), event.added.end());
        for (const std::string& name : event.removed) {
            pool.erase(name);
        }
    });

    int closed = 0;
    bool is_loaded = false;
    const auto on_room = [&](const auto& /*guests*/, const auto& event) {
        if (event.kind == change_kind::expired) {
            std::cout << event.key << " has closed\n";
            ++closed;
        }
    };
    const auto rooms = node.on_change_prefix<set<std::string>>("room:", on_room, [&] { is_loaded = true; });

    bool is_leader = false;
    const raft::group group = node.open_kv("settings").group();
    const subscription leaders =
        group.on_leader([&](const raft::leader_status& status) { is_leader = status.is_leader; });

    co_await settle();
    const auto add_ann = [](auto names) {
        names.add("ann");
    };
    backends.update(add_ann);
    auto lobby = node.open<set<std::string>>("room:lobby");
    lobby.update(add_ann);
    lobby.expire_after(5s);

    std::vector<std::string> keys;
    key_page page;
    do {
        page = co_await or_throw(node.list<set<std::string>>("room:", page.next));
        keys.insert(keys.end(), page.keys.begin(), page.keys.end());
    } while (page.next);

    co_await net::sleep_for(10s);
    BOOST_TEST((pool.size() == 1 && keys.size() == 1 && is_loaded && closed == 1));
    BOOST_TEST(is_leader == (group.status().role == raft::role::leader));
}

struct address {
    static constexpr bool is_memberwise = true;
    std::string city;
    std::int32_t floor = 0;

    bool operator==(const address&) const = default;
};

struct account {
    static constexpr bool is_memberwise = true;
    std::string display_name;

    static constexpr auto renamed() { return std::tuple(crdt::field("name", &account::display_name)); }
};

net::task<> use_own_types(node& node) {
    co_await node.caught_up();
    auto office = node.open<value<address>>("office");
    office.update([](auto place) { place.set({"Oslo", 3}); });
    office.update([](auto place) { place.update([](address& known) { ++known.floor; }); });

    auto news = node.open<crdt::record<article>>("news");
    news.update([](auto& state, const crdt::replica_id& writer) {
        return state.update(&article::likes, [&](auto& likes) { return likes.increment(writer, 1); });
    });
    co_await settle();
    BOOST_TEST(office->get_or({}).city == "Oslo");
    BOOST_TEST(office->get_or({}).floor == 4);
    BOOST_TEST(news.read()->likes.value() == 3);
    BOOST_TEST(default_name<value<address>>() == "value<address>");
}

using summaries::hyperloglog;
using summaries::top_ten;

net::task<> use_lattices(node& node) {
    co_await node.caught_up();
    auto scores = node.open<map<std::string, counter>>("scores");
    scores.update([](auto map) { map.update("ann", [](auto score) { score.increment(); }); });

    auto best = node.open<crdt::resettable<top_ten>>("best");
    best.update([](auto top) { top.join(top_ten::of("ann", 70)); });
    best.expire_after(24h);

    auto visitors = node.open<map<std::string, crdt::resettable<hyperloglog>>>("visitors");
    const auto count_visit = [&](const std::string& page, const std::string& visitor) {
        visitors.update(
            [&](auto pages) { pages.update(page, [&](auto seen) { seen.join(hyperloglog::of(visitor)); }); });
    };
    for (int visitor_number = 0; visitor_number < 3000; ++visitor_number) {
        count_visit("/tea", std::to_string(visitor_number));
    }
    co_await settle();
    const std::int64_t points = scores->find("ann")->value(); // find() returns null if the key is absent
    const int record = best->value().scores.at("ann");
    const double distinct = visitors->find("/tea")->value().estimate();
    BOOST_TEST((points == 3 && record == 70));
    BOOST_TEST(distinct == 3000.0, boost::test_tools::tolerance(0.1));
}

/// Hands out consecutive numbers. A command is the count to reserve, and its reply is the first number.
struct ticket_machine final : raft::state_machine {
    std::uint64_t next = 0;

    void validate(std::span<const std::byte> data) const override {
        static_cast<void>(crdt::decode<std::uint32_t>(data)); // throws if the command is malformed
    }

    std::vector<std::byte> apply(const raft::command& command) override {
        const std::uint64_t first = next;
        next += crdt::decode<std::uint32_t>(command.data);
        return crdt::encode(first);
    }

    void snapshot(crdt::byte_writer& out) const override { crdt::write_value(out, next); }

    void restore(crdt::byte_reader& in) override { next = crdt::read_value<std::uint64_t>(in); }
};

net::task<> use_state_machine(node& node) {
    const auto machine = std::make_shared<ticket_machine>();
    raft::group tickets = node.open_group("tickets", machine);
    co_await net::sleep_for(8s); // until the bootstrap

    const std::uint32_t count = 10;
    const result<raft::receipt> reserved = co_await tickets.propose(crdt::encode(count));
    const auto first = crdt::decode<std::uint64_t>(reserved.value_or_throw().reply);

    co_await or_throw(tickets.catch_up()); // then read the machine before the next co_await
    const std::uint64_t sold = machine->next;
    BOOST_TEST(first % count == 0U);
    BOOST_TEST(sold >= first + count);

    raft::pipeline orders = tickets.pipeline();
    for (const std::uint32_t seats : {10U, 20U, 30U}) {
        orders.push(crdt::encode(seats));
    }
    while (!orders.empty()) {
        const result<raft::receipt> booked = co_await orders.next();
        booked.throw_if_failed();
    }
    BOOST_TEST(machine->next >= sold + 60);
}

std::string up(bool is_on) {
    return is_on ? "on" : "off";
}

bool down(const std::string& mode) {
    return mode != "off";
}

struct lamp {
    agents::field<std::string> mode;
};

net::task<> supervise(node& node) {
    std::set<std::string> lamps;
    const auto track = [&](const agents::agent_event& event) {
        if (event.kind == change_kind::added) {
            lamps.emplace(event.agent);
        } else if (event.kind != change_kind::changed) { // removed or expired
            lamps.erase(std::string(event.agent));
        }
    };
    const subscription watching = node.agents().on_change_prefix<lamp>("", track);
    agents::agent<lamp> hall = node.open_agent<lamp>("hall");
    co_await or_throw(hall.mode.set("on"));
    while (!lamps.contains("hall")) {
        co_await net::sleep_for(1ms);
    }
}

struct sales_machine final : raft::state_machine {
    std::uint64_t sold = 0;
    std::uint64_t refunded = 0;

    std::vector<std::byte> apply(const raft::command& /*command*/) override { return crdt::encode(++sold); }

    raft::version_range snapshot_versions() const override { return {.oldest = 1, .latest = 2}; }

    void snapshot(crdt::byte_writer& out) const override {
        out.write_varint(sold);
        if (snapshot_version() >= 2) {
            out.write_varint(refunded);
        }
    }

    void restore(crdt::byte_reader& in) override {
        sold = in.read_varint();
        refunded = snapshot_version() >= 2 ? in.read_varint() : 0;
    }
};

net::task<> use_upgrade(node& node) {
    const auto machine = std::make_shared<sales_machine>();
    [[maybe_unused]] const raft::group sales = node.open_group("sales", machine);
    co_await net::sleep_for(8s); // until the bootstrap
    const result<> finalized = co_await node.admin().finalize_upgrade();
    finalized.throw_if_failed();
    BOOST_TEST(to_string(finalized) == "ok");
    BOOST_TEST(machine->snapshot_version() == 2U);
}

net::task<> use_keyspace(node& node) {
    using basket = set<std::string>;
    keyspace& carts = node.open_keyspace({.name = "carts", .shards = 8, .factor = 3});
    const auto add = carts.define<basket, std::string>(
        "add", [](auto items, const std::string& item) { items.add(item); });
    co_await settle();

    const consistency_level majority = consistency_level::majority;
    const auto added = co_await carts.update(add, "cart:17", "tea", majority);
    added.throw_if_failed();
    const result<basket> found = co_await carts.read<basket>("cart:17", majority);
    found.throw_if_failed();
    BOOST_TEST(to_string(added) == "ok");
    BOOST_TEST(found.value_or_throw().contains("tea"));

    const result<bool> exists = co_await carts.expire_after<basket>("cart:17", 30min, majority);
    exists.throw_if_failed();
    const auto renewed = co_await carts.update(add, "cart:17", "rum", expiry::after(1h), majority);
    renewed.throw_if_failed();
    BOOST_TEST((exists.value && renewed.is_ok()));

    causal_token token; // or causal_token::parse(cookie)
    const call_options session(consistency_level::local, 1s, &token);
    const auto quick = co_await carts.update(add, "cart:17", "gin", session);
    quick.throw_if_failed();
    const auto mine = co_await carts.read<basket>("cart:17", session);
    mine.throw_if_failed();
    BOOST_TEST((quick.is_ok() && mine.value.contains("gin")));

    std::size_t total = 0;
    const auto count_items = [&total](const basket&, const change_event<basket>& event) {
        total = total + event.added.size() - event.removed.size();
    };
    const subscription watching = carts.on_change_prefix<basket>("cart:", count_items);
    co_await settle();
    BOOST_TEST(total == 3U);

    const result<key_page> page = co_await carts.list<basket>("cart:", std::nullopt, 1000, majority);
    page.throw_if_failed();
    BOOST_TEST(page.value.keys == std::vector<std::string>{"cart:17"});
}

net::task<> use_quota(node& node) {
    keyspace& quotas = node.open_keyspace({.name = "quotas", .shards = 8, .factor = 3});
    const auto take = quotas.define<counter, std::int64_t>("take", [](auto used, std::int64_t amount) {
        const std::int64_t left = 100 - used->value() - amount;
        if (left >= 0) {
            used.increment(amount);
        }
        return left; // negative if the request is refused
    });
    co_await settle();

    const std::string key = "quota:ann";
    const std::uint32_t shard = quotas.shard_of(key);
    const std::vector<node_id> replicas = quotas.status(shard).replicas;
    const node_id one = replicas.empty() ? node_id() : replicas[shard % replicas.size()];
    const auto left = co_await quotas.update(take.preferring(one), key, 1, expiry::unless_set(1min));
    const bool is_allowed = left && left.value >= 0;
    BOOST_TEST((is_allowed && left.value >= 97));
}

net::task<> use_inbox(node& node) {
    co_await node.until_directory_read();
    auto inbox = node.open<crdt::append_log<std::string>>("inbox");
    inbox.update([](auto log) { log.append("tea"); });
    co_await settle();
    std::vector<std::string> orders;
    bool has_lost_orders = false;
    crdt::log_cursor cursor; // or crdt::decode<crdt::log_cursor>(saved)
    const auto page = inbox->since(cursor);
    orders.insert(orders.end(), page.entries.begin(), page.entries.end());
    has_lost_orders |= page.has_gap;
    cursor = page.next;
    BOOST_TEST((orders.size() == 3 && !has_lost_orders));
    co_await settle();
    inbox.shrink([&](auto log) { log.trim(cursor); }); // removes only the entries that were read
    BOOST_TEST(inbox->empty());
}

net::task<> use_causal(node& node) {
    using names = crdt::pure_set<std::string>;
    auto& store = node.open_causal<causal::pure_store<names>>();
    auto shelf = store.open<names>("shelf");
    const result<> published = shelf.publish(crdt::set_operations<std::string>::add{"tea"});
    BOOST_TEST((published.error == errc::queued));
    co_await settle();
    BOOST_TEST(shelf.value().contains("tea"));
}

net::task<> add_three(client& client) {
    co_await client.caught_up();
    const auto hits = client.open<counter>("hits");
    const result<> written = co_await hits.update(crdt::counter_operations::increment{3});
    written.throw_if_failed();
    std::cout << hits->value() << '\n'; // includes the write
}

net::task<> use_client(node& node) {
    accept_client_writes<counter>(node);
    co_await node.caught_up();
    net::loop& loop = co_await net::this_loop();
    const std::string client_key = client_key_of(node.admin().options().secret);
    const client_options options{.cluster = "tea", .secret = client_key, .members = {"10.0.0.1:7900"}};
    client client(loop, options);
    co_await net::when_any(client.run(), add_three(client));
    co_await settle();
    BOOST_TEST(node.open<counter>("hits")->value() == 9);
}

net::task<> write_to_peer(node& node) {
    co_await node.caught_up();
    auto basket = node.open<cart>("basket");
    const auto written =
        co_await basket.update([](auto items) { items.add("oolong"); }, {consistency_level::others(1), 60s});
    written.throw_if_failed();
}

void record_a_write(const std::string& path) {
    type_registry types;
    types.add<cart>("cart");
    net::loop loop;
    node_options options = lone_options();
    options.listen = "127.0.0.1:0";
    node receiver(loop, types, options);
    options.id = 2;
    options.peers = {receiver.local_endpoint()->to_string()};
    options.recording.path = path;
    node writer(loop, types, options);
    loop.run(net::when_any(receiver.run(), writer.run(), write_to_peer(writer)));
}

net::task<> use_channels(node& node) {
    co_await node.caught_up();
    std::vector<std::string> news;
    const subscription reading = node.channels().subscribe(
        "news", [&](const channel_message& got) { news.emplace_back(got.payload); });
    co_await node.channels().until_subscribed();
    co_await net::sleep_for(3s);
    const std::size_t receivers = node.channels().publish("news", "tea is ready");
    co_await net::sleep_for(3s);
    BOOST_TEST(receivers == 3U);
    BOOST_TEST(news == std::vector<std::string>(3, "tea is ready"));
}

net::task<> use_large_map(node& node) {
    co_await node.until_directory_read();
    auto menu = node.open<map<std::string, std::string>>("menu " + std::to_string(node.self().node));
    for (int each = 0; each < 1000; ++each) {
        menu.update([&](auto entries) { entries.put("tea " + std::to_string(each), "hot"); });
    }
    menu.shrink([](auto entries) { entries.remove("tea 7"); });
    std::set<std::string> names;
    std::uint64_t cursor = 0;
    do {
        cursor = menu.read().scan(cursor, 100, [&](const auto& entry) { names.insert(entry.first); });
        co_await net::next_turn(); // in <phoenix/net/turn_budget.hpp>
    } while (cursor != 0);
    BOOST_TEST(names.size() == 999U);
}

std::string slow_hash(const std::string& password) {
    return "hash of " + password;
}

net::task<bool> is_right_password(std::string password, std::string hash) {
    co_return co_await net::offload([&] { return slow_hash(password) == hash; });
}

net::task<> echo_datagrams(net::udp_socket& socket) {
    for (;;) {
        const auto batch = co_await socket.receive_many(); // up to 32 datagrams in one system call
        try {
            co_await socket.send(batch);
        } catch (const std::system_error& refused) {
            // The error concerns one peer. The other datagrams were sent.
            if (net::is_canceled(refused.code())) {
                throw;
            }
        }
    }
}

net::task<std::size_t> ask_for_an_echo(net::endpoint server) {
    net::loop& here = co_await net::this_loop();
    net::udp_socket socket(here, net::endpoint::any_v4(0));
    co_await socket.send("tea", server);
    const net::datagram answer = co_await socket.receive();
    co_return answer.data.size();
}

net::task<> answer_once(net::stream peer) {
    net::loop& here = co_await net::this_loop();
    const auto request = co_await peer.read_some();
    co_await peer.write(request);
    here.stop();
}

net::task<> move_to(net::loop& other, net::stream peer) {
    net::released_stream released = co_await peer.release();
    other.post([&other, released = std::move(released)]() mutable {
        other.spawn(answer_once(net::stream::adopt(other, std::move(released))));
    });
}

net::task<std::size_t> ask_through(net::loop& other) {
    net::loop& here = co_await net::this_loop();
    net::listener door(here, net::endpoint::loopback_v4(0));
    const net::endpoint address = door.local_endpoint();
    net::stream client = co_await net::connect(address);
    co_await client.write("tea");
    net::stream accepted = co_await door.accept();
    co_await move_to(other, std::move(accepted));
    const auto answer = co_await client.read_some();
    co_return answer.size();
}

net::task<bool> is_alive(net::stream& peer) {
    const auto data = co_await net::as_result(net::with_deadline(peer.read_some(), 10ms));
    if (data.error() == net::errc::timed_out || data.error() == std::errc::connection_reset) {
        co_return false;
    }
    co_return !data.value().empty(); // throws any other error, such as errc::canceled
}

net::task<bool> probe_a_silent_peer() {
    net::loop& here = co_await net::this_loop();
    const net::listener door(here, net::endpoint::loopback_v4(0));
    net::stream client = co_await net::connect(door.local_endpoint());
    co_return co_await is_alive(client);
}

net::task<> until_stopped() {
    co_await net::sleep_for(std::chrono::hours(1));
}

} // namespace

BOOST_AUTO_TEST_CASE(a_guest_joins_with_one_address) {
    int finished = 0;
    net::sim::world world(1);
    for (int machines = 0; machines < 3; ++machines) {
        world.add_node(serve_with_opened_types);
    }
    world.add_node([&](net::sim::node& machine) {
        return serve_guest(machine.here(), "known to this test alone", work, finished);
    });
    BOOST_TEST(world.run_until([&] { return finished == 1; }, 60s));
}

BOOST_AUTO_TEST_CASE(datagrams_are_echoed) {
    net::loop loop;
    net::udp_socket socket(loop, net::endpoint::loopback_v4(0));
    const auto first =
        loop.run(net::when_any(ask_for_an_echo(socket.local_endpoint()), echo_datagrams(socket)));
    BOOST_TEST(std::get<0>(first) == 3U);
}

BOOST_AUTO_TEST_CASE(a_timeout_is_a_value) {
    BOOST_TEST(!net::loop().run(probe_a_silent_peer()));
}

BOOST_AUTO_TEST_CASE(a_connection_moves_to_another_loop) {
    net::loop other;
    const std::jthread running([&other] { other.run(until_stopped()); });
    BOOST_TEST(net::loop().run(ask_through(other)) == 3U);
}

BOOST_AUTO_TEST_CASE(a_node_runs_until_the_work_beside_it_has_ended) {
    net::loop loop;
    node node(loop, lone_options());
    loop.run(net::when_any(net::until_signal(), node.run(work(node))));
    BOOST_CHECK_THROW(node.open<counter>("hits").update([](auto count) { count.increment(); }),
                      std::system_error);
}

BOOST_AUTO_TEST_CASE(objects_are_written_removed_and_expire) {
    on_three_nodes(use_objects);
}

BOOST_AUTO_TEST_CASE(levels_and_tokens_are_met) {
    on_three_nodes(use_levels);
}

BOOST_AUTO_TEST_CASE(each_node_sells_from_one_stock) {
    on_three_nodes(use_stock);
}

BOOST_AUTO_TEST_CASE(each_node_gets_the_lock_and_releases_it) {
    on_three_nodes(use_lock);
}

BOOST_AUTO_TEST_CASE(a_kv_has_transactions_leases_events_and_elections) {
    on_three_nodes(use_kv);
}

BOOST_AUTO_TEST_CASE(structs_and_records_are_replicated) {
    on_three_nodes(use_own_types);
}

BOOST_AUTO_TEST_CASE(lattices_expire_and_are_values_of_maps) {
    on_three_nodes(use_lattices);
}

BOOST_AUTO_TEST_CASE(views_follow_the_writes_and_removals_of_lattices) {
    using best = crdt::resettable<top_ten>;
    using pages = map<std::string, crdt::resettable<hyperloglog>>;
    node_thread thread(lone_options());
    const view<best> top = thread.view_of<best>("best");
    const view<pages> visitors = thread.view_of<pages>("visitors");
    for (int score = 0; score < 50; ++score) {
        const auto play = [score](auto all) {
            all.join(top_ten::of(std::to_string(score), score));
        };
        BOOST_TEST(thread.update<best>("best", play).is_ok());
    }
    const auto visit = [](auto all) {
        all.update("/tea", [](auto seen) { seen.join(hyperloglog::of("ann")); });
    };
    BOOST_TEST((thread.update<pages>("visitors", visit) && thread.flush()));
    BOOST_TEST(top->value().scores.begin()->second == 40);
    const auto visited = visitors.read();
    BOOST_TEST(visited->find("/tea")->value().ranks.size() == 1U);
    BOOST_TEST((thread.remove<best>("best") && thread.remove<pages>("visitors") && thread.flush()));
    BOOST_TEST((top->value().scores.empty() && visitors->empty()));
}

BOOST_AUTO_TEST_CASE(a_state_machine_reserves_numbers) {
    on_three_nodes(use_state_machine);
}

BOOST_AUTO_TEST_CASE(subscribers_get_events) {
    on_three_nodes(use_events);
}

BOOST_AUTO_TEST_CASE(a_keyspace_reads_its_writes) {
    on_three_nodes(use_keyspace);
}

BOOST_AUTO_TEST_CASE(a_queued_operation_is_delivered) {
    on_three_nodes(use_causal);
}

BOOST_AUTO_TEST_CASE(clients_write_through_a_member) {
    on_three_nodes(use_client);
}

BOOST_AUTO_TEST_CASE(another_thread_writes_through_the_loop) {
    const node_options options = lone_options();
    node_thread thread(options);
    const view<counter> hits = thread.view_of<counter>("hits");
    const auto count_hit = [](node& node) {
        return node.open<counter>("hits").update([](auto count) { count.increment(); },
                                                 consistency_level::majority);
    };
    const result<> counted = thread.call(count_hit).get();
    BOOST_TEST((counted && thread.flush() && hits->value() == 1));
    const auto add_flag = [name = std::string("polite")](auto flags) {
        flags.add(name);
    };
    const bool is_set = thread.update<set<std::string>>("flags", add_flag) && thread.flush();
    const auto flags = thread.view_of<set<std::string>>("flags");
    BOOST_TEST((is_set && flags->contains("polite")));
}

namespace {

net::task<> report_status(node& node, net::event& stopping) {
    auto status = node.open<value<std::string>>("status");
    status.update([](auto text) { text.set("up"); });
    co_await stopping.wait();
    status.update([](auto text) { text.set("down"); }); // the node still works, and the task may still wait
}

net::task<> run_reporter(node& node) {
    net::event stopping;
    co_await net::shielded(report_status(node, stopping), stopping);
}

} // namespace

BOOST_AUTO_TEST_CASE(a_background_task_learns_of_the_stop) {
    node_thread thread(lone_options());
    const view<value<std::string>> status = thread.view_of<value<std::string>>("status");
    thread.spawn(run_reporter).throw_if_failed();
    const auto lobby = thread.view_of_presence<std::string>("lobby");
    std::vector<std::string> names;
    lobby->for_each([&](const std::string&, const auto& user) { names.push_back(user.value); });
    thread.stop();
    BOOST_TEST((status->get_or("") == "down" && names.empty()));
}

BOOST_AUTO_TEST_CASE(a_program_adds_its_own_metrics) {
    net::loop loop;
    node node(loop, lone_options());
    const std::vector<int> stove(2);
    telemetry::registry& metrics = node.admin().metrics();
    net::counter& orders = metrics.add_counter("tea_orders_total", "Orders taken.", {{"sort", "green"}});
    const auto pots = metrics.add_collector([&](telemetry::metric_writer& out) {
        out.gauge("tea_pots", "Pots on the stove.").add(stove.size());
    });
    orders.add();
    const std::string page = telemetry::to_string(metrics.collect()); // the node's metrics and yours
    BOOST_TEST(page.contains("tea_orders_total{sort=\"green\"} 1"));
    BOOST_TEST(page.contains("tea_pots 2"));
}

BOOST_AUTO_TEST_CASE(a_quota_is_one_request) {
    on_three_nodes(use_quota);
}

BOOST_AUTO_TEST_CASE(an_inbox_is_read_from_a_cursor) {
    on_three_nodes(use_inbox);
}

BOOST_AUTO_TEST_CASE(a_supervisor_watches_all_agents) {
    net::loop loop;
    node node(loop, lone_options(), agents::schema().add<lamp>("lamp"));
    BOOST_TEST(loop.run(net::when_any(supervise(node), node.run())).index() == 0U);
}

BOOST_AUTO_TEST_CASE(a_message_reaches_all_nodes) {
    on_three_nodes(use_channels);
}

BOOST_AUTO_TEST_CASE(a_map_is_read_over_several_turns) {
    on_three_nodes(use_large_map);
}

BOOST_AUTO_TEST_CASE(a_password_is_checked_on_a_worker_thread) {
    net::loop loop;
    BOOST_TEST(loop.run(is_right_password("oolong", "hash of oolong")));
    BOOST_TEST(!loop.run(is_right_password("sencha", "hash of oolong")));
}

BOOST_AUTO_TEST_CASE(an_upgrade_is_declared_and_finalized) {
    type_registry types;
    types.add<value<std::string>, value<bool>>("mode", 2, up, down);
    agents::schema kinds(types);
    kinds.add<lamp>("lamp", {agents::version<bool>(&lamp::mode, 2, up, down)});
    net::loop loop;
    BOOST_TEST(node(loop, lone_options(), kinds).status().upgrades.size() == 2U);
    on_three_nodes(use_upgrade);
}

BOOST_AUTO_TEST_CASE(a_recording_shows_the_deltas_of_a_registered_type) {
    const std::string path =
        std::filesystem::temp_directory_path() / ("phoenix-guides-" + std::to_string(::getpid()));
    record_a_write(path);
    std::ostringstream out;
    printable_types printable;
    printable.add<cart>("cart");
    const bool is_complete = frame_printer(printable, {.is_json = true}).print_file(path, out);
    std::filesystem::remove(path);
    BOOST_TEST(is_complete);
    BOOST_TEST(out.str().contains("oolong"));
}

BOOST_AUTO_TEST_SUITE_END()

int main(int argc, char** argv) {
    return boost::unit_test::unit_test_main([] { return true; }, argc, argv);
}
