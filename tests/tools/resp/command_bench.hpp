// Runs the commands of one client on the keys of one peer, without a socket.
//
//   bench run;
//   BOOST_TEST(run({"SET", "a", "1"}) == "+OK\r\n");
#pragma once

#include "stopped_clock.hpp"
#include <resp/commands/command.hpp>
#include <resp/commands/executor.hpp>

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace resp {

struct fake_cluster final : cluster {
    [[nodiscard]] replication::node_status status() const override {
        replication::node_status made;
        made.self = {1, 10};
        made.driver = "none";
        made.links.resize(1);
        made.peers.resize(1);
        made.peers.front().replica = {2, 20};
        made.targets.resize(2);
        made.targets[0].name = "peers:7001";
        made.targets[0].address = "10.0.0.2:7001";
        made.targets[0].node = 2;
        made.targets[0].is_linked = true;
        made.targets[1].name = "peers:7001";
        made.targets[1].address = "10.0.0.3:7001";
        made.targets[1].failure = "refused:\r\nno";
        made.refusals.push_back(
            {4, "10.0.0.4:5000", "clocks, by=1 h", net::wall_time(std::chrono::seconds(12))});
        return made;
    }

    [[nodiscard]] replication::cluster_lag lag() const override {
        return {.self = 1, .members = {{.node = 2, .changes = 12, .age = std::chrono::milliseconds(3456)}}};
    }

    [[nodiscard]] std::vector<replication::logged_update>
    recent_updates(std::size_t /*count*/) const override {
        return {};
    }

    [[nodiscard]] replication::update_log& updates() noexcept override { return no_updates; }

    void cut(node_id node) override { cut_nodes.insert(node); }

    void heal(node_id node) override { cut_nodes.erase(node); }

    void repair_now() override { ++repairs; }

    bool repair_now(node_id peer) override { return peer == 2; }

    bool dial(const std::string& address) override { return dialled.insert(address).second; }

    bool stop_dialling(std::string_view address) override { return dialled.erase(std::string(address)) > 0; }

    [[nodiscard]] replication::write_mark mark() override { return {{1, 10}, ++marks}; }

    [[nodiscard]] replication::causal_token token() override { return {}; }

    [[nodiscard]] net::nanoseconds uptime() const override { return net::nanoseconds(0); }

    [[nodiscard]] bool is_loading() const noexcept override { return loads; }

    [[nodiscard]] std::size_t used_memory() override { return memory; }

    void log(net::log_level /*level*/, std::string_view /*event*/, std::string_view message) override {
        logged.emplace_back(message);
    }

    std::vector<std::string> logged;
    replication::update_log no_updates{0};
    bool loads = false;
    std::size_t memory = 0;
    std::set<std::uint64_t> cut_nodes;
    std::set<std::string> dialled;
    std::uint64_t marks = 0;
    std::uint64_t repairs = 0;
};

inline std::string_view skip_value(std::string_view replies) {
    const std::size_t end = replies.find("\r\n");
    BOOST_TEST_REQUIRE(end != std::string_view::npos, "expected a whole reply, found " << replies);
    const std::string_view kind = replies.substr(0, 1);
    const std::int64_t size = parse_integer(replies.substr(1, end - 1)).value_or(-1);
    replies.remove_prefix(end + 2);
    if (kind == "*" || kind == "~" || kind == "%") {
        for (std::int64_t left = kind == "%" ? 2 * size : size; left > 0; --left) {
            replies = skip_value(replies);
        }
    } else if ((kind == "$" || kind == "=") && size >= 0) {
        BOOST_TEST_REQUIRE(replies.size() >= static_cast<std::size_t>(size) + 2);
        replies.remove_prefix(static_cast<std::size_t>(size) + 2);
    }
    return replies;
}

struct bench {
    explicit bench(const crdt::replica_id& self = {1, 10}, const executor_options& options = {},
                   const replication::store_options& store = {})
        : objects(types(), self, store), keys(objects, clock), run(keys, around, options) {
        run.add(client);
    }

    static const replication::type_registry& types() {
        static const replication::type_registry all = [] {
            replication::type_registry made;
            add_redis_value(made);
            return made;
        }();
        return all;
    }

    std::string operator()(const std::vector<std::string_view>& request) {
        reply_writer reply(client.protocol);
        last = run.execute(client, request, reply);
        while (last.what == outcome::kind::pause) {
            last = run.resume(client, reply);
            ++pauses;
        }
        if (last.what == outcome::kind::login) {
            answer_login(run, client, request, reply);
        }
        if (last.what != outcome::kind::wait) {
            BOOST_TEST_REQUIRE(skip_value(reply.bytes()).empty(),
                               request[0] << " has to reply with one value");
        }
        return reply.bytes();
    }

    /// Makes a change to the key as another peer, and joins the resulting delta into `objects`.
    template <class Edit>
    void elsewhere(const std::string& key, Edit&& edit) {
        redis_value theirs;
        redis_value delta;
        theirs.edit({2, 20}, delta, std::forward<Edit>(edit));
        objects.join(types().at<redis_value>().id(), key, crdt::encode(delta));
    }

    void join(const bench& from) {
        for (std::size_t index = 0; index < from.objects.indices(); ++index) {
            const replication::stored_object& object = from.objects.at(index);
            crdt::byte_writer state;
            object.write_state(state);
            (void)objects.join_state(object.type().id(), object.key(), state.bytes());
        }
    }

    stopped_clock clock;
    replication::object_store objects;
    keyspace keys;
    fake_cluster around;
    executor run;
    client_state client;
    outcome last;
    int pauses = 0;
};

} // namespace resp
