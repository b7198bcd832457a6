// One broken link breaks nothing: 5 s after a cut, every feature works at both of its ends.
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/backup.hpp>
#include <phoenix/replication/raft/kv.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../net/test_authority.hpp"
#include "../../support/test_cluster.hpp"
#include "../shared_types.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <source_location>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(broken_link_test)

namespace {

using namespace std::chrono_literals;
using names = crdt::or_set<std::string>;
using timed_names = crdt::expiring<names>;

/// The timeout of each request. It is too short to wait for a new link.
constexpr net::nanoseconds request_time = 1s;
/// The time for work that nodes do in the background.
constexpr net::nanoseconds background_time = 20s;
/// The number of keys and agents, so that each node is a replica or the owner of some.
constexpr int spread = 16;
constexpr rpc_method<std::string, std::uint64_t> identify{"identify"};

struct waiter {
    agents::field<std::string> draft{agents::policy::local};
    agents::field<std::string> table{agents::policy::crdt};
    agents::field<std::string> shift{agents::policy::consensus};
    agents::field<std::string> menu{agents::policy::cache};
};

/// Declared only on nodes with disks.
struct cashier {
    agents::field<std::string> receipt{agents::policy::persistent};
};

[[nodiscard]] net::task<> hold_briefly(const raft::kv::held_lock& /*held*/) {
    co_await net::sleep_for(10ms);
}

/// Nodes with all features. The direct link between the nodes 1 and 2 is the one that breaks.
class full_cluster : public test_cluster {
public:
    full_cluster(std::size_t size, bool has_disks, bool has_tls) : has_disks_(has_disks) {
        // Simulated clocks start at about this time.
        const net::testing::test_authority root("root", net::wall_time(1'600'000'000s));
        for (test_node& each : add_mesh(size)) {
            if (has_tls) {
                each.options.security.tls = tls_mode::required;
                each.options.security.credentials = root.credentials_for(
                    {.names = "URI:" + certified_name("lab", each.options.id), .until = 900h});
            }
            each.options.bootstrap_expect = size;
            equip(each);
        }
        settle();
        world.run_for(20s);
    }

    ~full_cluster() { shut_down(); }

    /// Uses each feature from node 1 to node 2, and back.
    void use_everything() {
        for (const auto& [from, to] : {std::pair<node_id, node_id>(1, 2), {2, 1}}) {
            BOOST_TEST_INFO_SCOPE("from node " << from << " to node " << to);
            from_ = from;
            to_ = to;
            round_ = "round " + std::to_string(++rounds_);
            use_levels();
            use_tokens_and_calls();
            use_keyspace();
            use_agents();
            use_lock();
            use_presence_and_messages();
            use_backup();
        }
        for (const auto& [from, to] : {std::pair<node_id, node_id>(1, 2), {2, 1}}) {
            BOOST_TEST_INFO_SCOPE("from node " << from << " to node " << to);
            from_ = from;
            to_ = to;
            round_ = "round " + std::to_string(++rounds_);
            use_collection();
            use_expiry();
            use_repair();
        }
    }

    /// Returns the node that relays the link of node 1 to node 2; 0 if that link is direct.
    [[nodiscard]] node_id relay() const {
        const node_status status = at(1)->status();
        const auto found =
            std::ranges::find_if(status.links, [](const link_status& each) { return each.peer.node == 2; });
        BOOST_TEST_REQUIRE((found != status.links.end()));
        return found->relay;
    }

private:
    void equip(test_node& added) {
        added.options.directory = has_disks_ ? "/data" : "";
        added.options.field_shards = 8;
        added.options.repair.interval = {};
        added.options.tuning.durability.journal.segment_bytes = 64UL * 1024;
        added.options.tuning.raft.log.journal.segment_bytes = 64UL * 1024;
        added.declare = [this](agents::schema& kinds) {
            type_registry types;
            types.add<names>("names");
            types.add<timed_names>("timed names");
            kinds = agents::schema(types);
            kinds.add<waiter>("waiter");
            if (has_disks_) {
                kinds.add<cashier>("cashier");
            }
        };
        added.on_start = [this, &added](node& self) {
            const node_id id = self.self().node;
            carts_[id] = &self.open_keyspace({.name = "carts", .shards = 8, .factor = 3});
            add_ = carts_[id]->define<names, std::string>(
                "add", [](auto set, const std::string& name) { set.add(name); });
            static_cast<void>(self.open_kv("locks"));
            added.keep<subscription>(
                self.rpc().serve(identify, [id](const std::string&) { return std::uint64_t{id}; }));
        };
    }

    [[nodiscard]] node& sender() const { return *at(from_); }

    [[nodiscard]] node& receiver() const { return *at(to_); }

    /// Runs a request, and returns its value. Throws unless it succeeds.
    template <class Value>
    Value demand(node_id on, net::task<result<Value>> request) {
        return await(on, std::move(request)).value_or_throw();
    }

    void demand(node_id on, net::task<result<>> request) { await(on, std::move(request)).throw_if_failed(); }

    /// Returns the strongest level that the nodes can meet.
    [[nodiscard]] call_options everywhere() const {
        return {has_disks_ ? consistency_level::all.durable() : consistency_level::all, request_time};
    }

    void add_name(const std::string& key, const std::string& name) const {
        sender().open<names>(key).update([&](auto set) { set.add(name); });
    }

    void await_on_all(const std::function<bool(const test_node&)>& is_done,
                      std::source_location caller = std::source_location::current()) {
        await_in_steps(100ms, [&] { return std::ranges::all_of(nodes(), is_done); }, background_time, caller);
    }

    void use_levels() {
        const std::size_t size = nodes().size();
        int writes = 0;
        for (const consistency_level level :
             {consistency_level::local, consistency_level::majority, consistency_level::nodes(size),
              consistency_level::others(size - 1), consistency_level::all}) {
            for (const bool is_durable : {false, true}) {
                const std::string name = std::to_string(++writes);
                BOOST_TEST_INFO_SCOPE("write " << name);
                add_name(round_, name);
                const call_options wanted(is_durable && has_disks_ ? level.durable() : level, request_time);
                demand(from_, sender().until_acknowledged(sender().mark(), wanted));
                demand(to_, receiver().read_barrier({level, request_time}));
                BOOST_TEST((level.is_local() || receiver().open<names>(round_)->contains(name)));
            }
        }
    }

    void use_tokens_and_calls() {
        add_name("tokens", round_);
        const causal_token token = sender().token();
        demand(to_, receiver().reach(token, request_time));
        BOOST_TEST(receiver().open<names>("tokens")->contains(round_));
        BOOST_TEST(demand(from_, sender().rpc().call(to_, identify, round_, request_time)) == to_);
    }

    void use_keyspace() {
        for (int number = 0; number < spread; ++number) {
            const std::string key = "cart " + std::to_string(number);
            BOOST_TEST_INFO_SCOPE(key);
            const auto has = [&](const std::string& name, const call_options& options) {
                return demand(to_, carts_[to_]->read<names>(key, options)).contains(name);
            };
            demand(from_, carts_[from_]->update(*add_, key, round_, everywhere()));
            BOOST_TEST(has(round_, {consistency_level::all, request_time}));

            causal_token token;
            const call_options in_session(consistency_level::local, request_time, &token);
            demand(from_, carts_[from_]->update(*add_, key, round_ + " with a token", in_session));
            BOOST_TEST(has(round_ + " with a token", in_session));
        }
    }

    void use_agents() {
        const call_options all(consistency_level::all, request_time);
        for (int number = 0; number < spread; ++number) {
            const std::string id = std::to_string(number);
            BOOST_TEST_INFO_SCOPE("agent " << id);
            auto& near = at(from_).keep<agents::agent<waiter>>(sender().open_agent<waiter>(id));
            auto& far = at(to_).keep<agents::agent<waiter>>(receiver().open_agent<waiter>(id));
            demand(from_, near.draft.set(round_));
            BOOST_TEST(demand(from_, near.draft.read()) == round_);
            demand(from_, near.table.set(round_, all));
            BOOST_TEST(demand(to_, far.table.read(all)) == round_);
            demand(from_, near.shift.set(round_, request_time));
            BOOST_TEST(demand(to_, far.shift.read(request_time)) == round_);
            demand(from_, near.menu.set(round_, request_time));
            BOOST_TEST(demand(to_, far.menu.read(request_time)) == round_);
            if (has_disks_) {
                auto& writer = at(from_).keep<agents::agent<cashier>>(sender().open_agent<cashier>(id));
                auto& reader = at(to_).keep<agents::agent<cashier>>(receiver().open_agent<cashier>(id));
                demand(from_, writer.receipt.set(round_, everywhere()));
                BOOST_TEST(demand(to_, reader.receipt.read(all)) == round_);
            }
        }
    }

    void use_lock() {
        const auto take = [this](node_id on) {
            return spawn(at(on),
                         at(on)->open_kv("locks").with_lock("lock", round_, 3s, hold_briefly, request_time));
        };
        for (const pending<result<>>& each : {take(from_), take(to_)}) {
            BOOST_TEST(to_string(await(each)) == "ok");
        }
    }

    void use_presence_and_messages() {
        const presence<std::string> room = receiver().open_presence<std::string>(round_);
        {
            const auto guest = sender().open_presence<std::string>(round_).join("ann");
            await([&] { return room.entries().size() == 1; }, request_time);
        }
        await([&] { return room.entries().empty(); }, request_time);

        std::string heard;
        const subscription reading =
            receiver().channels().subscribe(topic_kind::channel, round_, [&](const channel_message& message) {
                heard.append(message.payload);
            });
        await([&] { return sender().channels().subscribers(topic_kind::channel, round_) == 1; },
              request_time);
        BOOST_TEST(sender().channels().publish(round_, "tea") == 1U);
        await([&] { return heard == "tea"; }, request_time);
    }

    void use_backup() {
        const backup_summary saved = await(at(from_), write_backup(sender(), "/backup"), background_time);
        BOOST_TEST(saved.keyspaces.at("carts") == std::uint64_t{spread});
        BOOST_TEST(saved.groups.contains("locks"));
    }

    void use_collection() {
        add_name(round_, "tea");
        demand(from_, sender().write_barrier(everywhere()));
        std::map<node_id, std::uint64_t> collected;
        for (const test_node& each : nodes()) {
            collected[each.options.id] = each->status().gc.collected_objects;
        }
        BOOST_TEST(receiver().open<names>(round_).remove());
        await_on_all([&](const test_node& each) {
            const gc_status gc = each->status().gc;
            return gc.collected_objects > collected[each.options.id] && gc.removed_objects == 0 &&
                   gc.absent.empty() && gc.early_collections == 0;
        });
    }

    void use_expiry() {
        object<timed_names> brief = sender().open<timed_names>(round_);
        brief.update([](auto set) { set.add("tea"); });
        brief.expire_after(1s);
        demand(from_, sender().write_barrier(everywhere()));
        const auto is_deleted = [this](const test_node& each) {
            return unstable::objects(*each).read<timed_names>(round_).is_removed();
        };
        BOOST_TEST(!is_deleted(at(to_)));
        await_on_all(is_deleted);
    }

    void use_repair() {
        const std::string key = "damaged in " + round_;
        add_name(key, "tea");
        demand(from_, sender().write_barrier(everywhere()));
        object_store& objects = unstable::objects(receiver());
        objects.restore(objects.types().at<names>().id(), key, crdt::encode(names()));
        const auto has_tea = [&](const test_node& each) {
            return unstable::objects(*each).read<names>(key).contains("tea");
        };
        BOOST_TEST(!has_tea(at(to_)));
        world.run_for(1500ms); // a comparison leaves out objects that have just changed
        BOOST_TEST(receiver().admin().repair_now(from_));
        await_on_all(has_tea);
        demand(to_, receiver().admin().request_full_sync(from_));
    }

    const bool has_disks_;
    std::map<node_id, keyspace*> carts_;
    std::optional<keyspace_operation<names, std::string>> add_;
    node_id from_ = 0;
    node_id to_ = 0;
    int rounds_ = 0;
    /// A text that no earlier round has used as a key or a value.
    std::string round_;
};

/// Checks all features before and after `cut`, with and without disks and TLS.
void expect_nothing_broken(std::size_t size, const std::function<void(full_cluster&)>& cut) {
    for (const bool has_disks : {false, true}) {
        for (const bool has_tls : {false, true}) {
            BOOST_TEST_INFO_SCOPE("has_disks " << has_disks << ", has_tls " << has_tls);
            full_cluster here(size, has_disks, has_tls);
            here.use_everything();
            BOOST_TEST(here.relay() == 0U);
            cut(here);
            here.world.run_for(5s);
            BOOST_TEST_INFO_SCOPE("after the cut");
            BOOST_TEST(here.relay() == size);
            here.use_everything();
        }
    }
}

/// Leaves one of five nodes only its link to node 5.
void cut_all_but_one(full_cluster& here, std::size_t lonely) {
    for (std::size_t other = 1; other < 5; ++other) {
        if (other != lonely) {
            here.cut_link(lonely, other);
        }
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(everything_works_across_a_cut_link) {
    expect_nothing_broken(3, [](full_cluster& here) { here.cut_link(1, 2); });
}

BOOST_AUTO_TEST_CASE(everything_works_across_a_link_that_is_cut_in_one_direction) {
    expect_nothing_broken(
        3, [](full_cluster& here) { here.world.cut_one_way(here.machine(1), here.machine(2)); });
    expect_nothing_broken(
        3, [](full_cluster& here) { here.world.cut_one_way(here.machine(2), here.machine(1)); });
}

BOOST_AUTO_TEST_CASE(everything_works_on_a_node_that_has_only_one_of_its_four_links) {
    expect_nothing_broken(5, [](full_cluster& here) { cut_all_but_one(here, 2); });
}

BOOST_AUTO_TEST_CASE(everything_works_if_the_founder_of_the_raft_groups_has_only_one_link) {
    expect_nothing_broken(5, [](full_cluster& here) { cut_all_but_one(here, 1); });
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
