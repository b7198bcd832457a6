// A cluster in which the same tests use several kinds of state, each through an adapter.
#pragma once

#include <phoenix/replication/client.hpp>
#include <phoenix/replication/keyspace.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/testing.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../support/test_cluster.hpp"

#include <boost/test/unit_test.hpp>

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace phoenix::replication::testing::behaviour {

using namespace std::chrono_literals;
using words = set<std::string>;
using event_handler = std::function<void(const words&, const change_event<words>&)>;

inline constexpr net::nanoseconds request_timeout = 1s;

/// Sets of words on one node. Keys have the form `{tag}name`. A token may be null.
class state_adapter {
public:
    virtual ~state_adapter() = default;

    virtual net::task<result<>> add(std::string key, std::string word, consistency_level level,
                                    causal_token* token) = 0;
    virtual net::task<result<words>> read(std::string key, consistency_level level, causal_token* token) = 0;
    virtual net::task<result<>> remove(std::string key) = 0;
    /// Removes the deadline if there is no time.
    virtual net::task<result<bool>> expire_after(std::string key,
                                                 std::optional<std::chrono::seconds> time) = 0;
    virtual net::task<result<std::optional<std::uint64_t>>> deadline(std::string key) = 0;
    virtual net::task<result<key_page>> list(std::string prefix, std::optional<std::string> after,
                                             std::size_t limit) = 0;
    virtual subscription on_change(std::string key, event_handler handler) = 0;
    virtual subscription on_prefix(std::string prefix, event_handler handler,
                                   std::function<void()> on_loaded) = 0;

    virtual void accept_clients(client_check check) = 0;
    /// Returns client_options::keyspace, and the text that clients put before a key.
    [[nodiscard]] virtual std::pair<std::string, std::string> client_names() const = 0;

    [[nodiscard]] virtual bool has_prefix_events() const { return true; }

    [[nodiscard]] virtual bool is_settled() const = 0;
    [[nodiscard]] virtual bool is_replica_of(const std::string& key) const = 0;
    /// The number of objects in this node's memory, including removed ones.
    [[nodiscard]] virtual std::size_t objects() const = 0;
};

class ordinary_adapter final : public state_adapter {
public:
    explicit ordinary_adapter(node& self) : node_(self) {}

    net::task<result<>> add(std::string key, std::string word, consistency_level level,
                            causal_token* token) override {
        const auto change = [&word](auto editor) {
            editor.add(word);
        };
        result<> status = co_await reach(token);
        if (status) {
            status = co_await node_.open<words>(key).update(change, call_options(level, request_timeout));
            extend(token);
        }
        co_return status;
    }

    net::task<result<words>> read(std::string key, consistency_level level, causal_token* token) override {
        result<> status = co_await reach(token);
        if (status) {
            status = co_await node_.read_barrier(call_options(level, request_timeout));
            extend(token);
        }
        co_return result<words>(status, *node_.open<words>(key));
    }

    net::task<result<>> remove(std::string key) override {
        node_.open<words>(key).remove();
        co_return result<>();
    }

    net::task<result<bool>> expire_after(std::string key, std::optional<std::chrono::seconds> time) override {
        auto target = node_.open<words>(key);
        co_return result<bool>::ok(time ? target.expire_after(*time) : target.persist());
    }

    net::task<result<std::optional<std::uint64_t>>> deadline(std::string key) override {
        co_return result<std::optional<std::uint64_t>>::ok(node_.open<words>(key).deadline());
    }

    net::task<result<key_page>> list(std::string prefix, std::optional<std::string> after,
                                     std::size_t limit) override {
        return node_.list<words>(prefix, after, limit);
    }

    subscription on_change(std::string key, event_handler handler) override {
        return node_.open<words>(key).on_change(std::move(handler));
    }

    subscription on_prefix(std::string prefix, event_handler handler,
                           std::function<void()> on_loaded) override {
        return node_.on_change_prefix<words>(prefix, std::move(handler), std::move(on_loaded));
    }

    void accept_clients(client_check check) override {
        set_client_handler<words>(node_, [this, check](const codec::client_write& write) {
            check(write);
            apply_client_write<words>(node_, write);
        });
    }

    [[nodiscard]] std::pair<std::string, std::string> client_names() const override { return {}; }

    [[nodiscard]] bool is_settled() const override { return !node_.is_loading(); }

    [[nodiscard]] bool is_replica_of(const std::string& /*key*/) const override { return true; }

    [[nodiscard]] std::size_t objects() const override { return unstable::objects(node_).size(); }

private:
    net::task<result<>> reach(const causal_token* token) {
        return node_.reach(token != nullptr ? *token : causal_token(), request_timeout);
    }

    void extend(causal_token* token) {
        if (token != nullptr) {
            token->merge(node_.token());
        }
    }

    node& node_;
};

class placed_adapter final : public state_adapter {
public:
    placed_adapter(node& self, const keyspace_options& layout)
        : owner(self), space(self.open_keyspace(layout)) {}

    net::task<result<>> add(std::string key, std::string word, consistency_level level,
                            causal_token* token) override {
        const result<> status =
            co_await space.update(add_word, key, word, call_options(level, request_timeout, token));
        co_return status;
    }

    net::task<result<words>> read(std::string key, consistency_level level, causal_token* token) override {
        return space.read<words>(key, call_options(level, request_timeout, token));
    }

    net::task<result<>> remove(std::string key) override {
        const result<> status = co_await space.remove<words>(key, request_timeout);
        co_return status;
    }

    net::task<result<bool>> expire_after(std::string key, std::optional<std::chrono::seconds> time) override {
        return time ? space.expire_after<words>(key, *time, request_timeout)
                    : space.persist<words>(key, request_timeout);
    }

    net::task<result<std::optional<std::uint64_t>>> deadline(std::string key) override {
        return space.deadline<words>(key, request_timeout);
    }

    net::task<result<key_page>> list(std::string prefix, std::optional<std::string> after,
                                     std::size_t limit) override {
        return space.list<words>(prefix, after, limit, request_timeout);
    }

    subscription on_change(std::string key, event_handler handler) override {
        return space.on_change<words>(key, std::move(handler));
    }

    subscription on_prefix(std::string prefix, event_handler handler,
                           std::function<void()> on_loaded) override {
        return space.on_change_prefix<words>(prefix, std::move(handler), std::move(on_loaded));
    }

    void accept_clients(client_check check) override {
        accept_client_writes<words>(owner, space, std::move(check));
    }

    [[nodiscard]] std::pair<std::string, std::string> client_names() const override {
        return {space.options().name, ""};
    }

    [[nodiscard]] bool is_settled() const override { return space.status().is_settled(); }

    [[nodiscard]] bool is_replica_of(const std::string& key) const override {
        return space.status(space.shard_of(key)).role == shard_role::holding;
    }

    [[nodiscard]] std::size_t objects() const override { return space.status().objects; }

    node& owner;
    keyspace& space;
    const keyspace_operation<words, std::string> add_word = space.define<words, std::string>(
        "add", [](auto editor, const std::string& word) { editor.add(word); });
};

struct state_kind {
    std::string name;
    std::function<std::unique_ptr<state_adapter>(node&)> open;
    /// True if behaviour_lab::user is a replica of behaviour_lab::key.
    bool is_user_a_replica = true;
    /// Declares the types or the agents of a node.
    std::function<void(test_node&)> declare = [](test_node& added) {
        added.types.add<words>();
    };
};

[[nodiscard]] inline state_kind placed_kind(bool is_user_a_replica, std::uint32_t factor = 3) {
    return {is_user_a_replica ? "placed, on a replica" : "placed, on another node",
            [factor](node& self) {
                return std::make_unique<placed_adapter>(self, keyspace_options{"lab", 4, factor});
            },
            is_user_a_replica,
            [factor](test_node& added) {
                added.types.add<words>();
                if (factor == 1) {
                    added.options.directory = "/";
                }
            }};
}

/// Returns the words in ascending order, each after a sign.
template <class Range>
[[nodiscard]] std::string spell(const Range& all, const std::string& sign = " ") {
    std::string text;
    for (const std::string& word : std::set<std::string>(all.begin(), all.end())) {
        text += sign + word;
    }
    return text;
}

/// Collects events as texts such as "changed {t}a +rum -tea".
class event_log {
public:
    [[nodiscard]] event_handler handler() {
        return [this](const words& /*all*/, const change_event<words>& event) {
            const std::vector<std::string> kinds{"added ", "changed ", "removed ", "expired "};
            note(kinds[static_cast<std::size_t>(event.kind)] + std::string(event.key) +
                 spell(event.added, " +") + spell(event.removed, " -"));
        };
    }

    void note(const std::string& line) { text_ += (text_.empty() ? "" : "; ") + line; }

    [[nodiscard]] std::string take() { return std::exchange(text_, ""); }

private:
    std::string text_;
};

/// Four settled nodes, with the ids 1 to 4.
class behaviour_lab : public test_cluster {
public:
    explicit behaviour_lab(state_kind kind, node_options options = {})
        : kind_(std::move(kind)), options_(std::move(options)) {
        while (nodes().size() < founders) {
            add_node();
        }
        settle_state();
        for (const node_id id : ids()) {
            if (user == 0 && state(id).is_replica_of(key) == kind_.is_user_a_replica) {
                user = id;
            } else if (state(id).is_replica_of(key)) {
                replicas.push_back(id);
            }
        }
    }

    void add_node() {
        const node_id id(nodes().size() + 1);
        const node_options usual = options(id, addresses(std::max<std::uint64_t>(id, founders)));
        test_node& added = test_cluster::add(options_);
        added.options.id = id;
        added.options.cluster = usual.cluster;
        added.options.secret = usual.secret;
        added.options.listen = usual.listen;
        added.options.peers = usual.peers;
        added.types = {};
        kind_.declare(added);
        added.on_start = [this, id](node& self) {
            states_[id] = at(id).keep<std::unique_ptr<state_adapter>>(kind_.open(self)).get();
        };
    }

    /// Precondition: the node runs.
    [[nodiscard]] state_adapter& state(node_id id) const { return *states_.at(id); }

    [[nodiscard]] std::vector<node_id> ids() const {
        std::vector<node_id> all;
        all.reserve(nodes().size());
        for (const test_node& each : nodes()) {
            all.push_back(each.options.id);
        }
        return all;
    }

    /// Waits until a condition holds on all running nodes.
    void until_all(const std::function<bool(node_id)>& holds) {
        const auto is_done = [&](node_id id) {
            return !at(id).is_running() || holds(id);
        };
        await_in_steps(200ms, [&] { return std::ranges::all_of(ids(), is_done); });
    }

    void settle_state() {
        until_all(
            [this](node_id id) { return state(id).is_settled() && !at(id)->admin().is_time_provisional(); });
    }

    /// Lets changes spread.
    void pause() { world.run_for(200ms); }

    /// Adds a word on `user`, for all replicas.
    void put(const std::string& name, const std::string& word) {
        BOOST_TEST_REQUIRE(to_string(add(user, name, word, consistency_level::all)) == "ok");
    }

    result<> add(node_id id, const std::string& name, const std::string& word,
                 consistency_level level = consistency_level::local, causal_token* token = nullptr) {
        return await(id, state(id).add(name, word, level, token));
    }

    /// Returns the result of spell(), or the outcome of a failure.
    std::string read(node_id id, const std::string& name, consistency_level level = consistency_level::local,
                     causal_token* token = nullptr) {
        const result<words> found = await(id, state(id).read(name, level, token));
        return found ? spell(found.value) : std::string(to_string(found.outcome));
    }

    void remove(node_id id, const std::string& name) { await(id, state(id).remove(name)).throw_if_failed(); }

    bool expire_after(const std::string& name, std::optional<std::chrono::seconds> time) {
        return await(user, state(user).expire_after(name, time)).value_or_throw();
    }

    std::optional<std::uint64_t> deadline(const std::string& name) {
        return await(user, state(user).deadline(name)).value_or_throw();
    }

    /// Closes all links of a node, or allows them again.
    void set_cut_off(node_id id, bool is_cut) const {
        for (const node_id other : ids()) {
            if (other != id) {
                is_cut ? testing::cut(*at(id), other) : testing::heal(*at(id), other);
            }
        }
    }

    const std::string key = "{t}a";
    /// The node whose view is tested, and the other replicas of `key`.
    node_id user = 0;
    std::vector<node_id> replicas;

private:
    static constexpr std::uint64_t founders = 4;

    const state_kind kind_;
    const node_options options_;
    std::map<node_id, state_adapter*> states_;
};

} // namespace phoenix::replication::testing::behaviour
