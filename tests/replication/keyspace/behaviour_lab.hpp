// A cluster in which the same tests use several kinds of state, each through an adapter.
#pragma once

#include <phoenix/net/sim/world.hpp>
#include <phoenix/replication/client.hpp>
#include <phoenix/replication/keyspace.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/testing.hpp>
#include <phoenix/replication/unstable.hpp>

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

inline constexpr net::nanoseconds patience = 1s;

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
    virtual net::task<result<key_page>> list(std::string prefix, std::uint64_t cursor, std::size_t limit) = 0;
    virtual subscription on_change(std::string key, event_handler handler) = 0;
    virtual subscription on_prefix(std::string prefix, event_handler handler,
                                   std::function<void()> on_loaded) = 0;

    virtual net::task<result<>> add_traced(std::string key, trace_context context) = 0;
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
            status = co_await node_.open<words>(key).update(change, level, patience);
            extend(token);
        }
        co_return status;
    }

    net::task<result<words>> read(std::string key, consistency_level level, causal_token* token) override {
        result<> status = co_await reach(token);
        if (status) {
            status = co_await node_.read_barrier(level, patience);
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

    net::task<result<key_page>> list(std::string prefix, std::uint64_t cursor, std::size_t limit) override {
        key_page page = co_await node_.list<words>(prefix, cursor, limit);
        co_return result<key_page>::ok(std::move(page));
    }

    subscription on_change(std::string key, event_handler handler) override {
        return node_.open<words>(key).on_change(std::move(handler));
    }

    subscription on_prefix(std::string prefix, event_handler handler,
                           std::function<void()> on_loaded) override {
        return node_.on_change<words>(prefix, std::move(handler), std::move(on_loaded));
    }

    net::task<result<>> add_traced(std::string key, trace_context context) override {
        node_.traced(context, [&] { node_.open<words>(key).update([](auto text) { text.add("tea"); }); });
        co_return result<>();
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
        return node_.reach(token != nullptr ? *token : causal_token(), patience);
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
        const request_options extras{.token = token};
        const result<> status = co_await space.update(add_word, key, word, level, patience, extras);
        co_return status;
    }

    net::task<result<words>> read(std::string key, consistency_level level, causal_token* token) override {
        return space.read<words>(key, level, patience, {.token = token});
    }

    net::task<result<>> remove(std::string key) override {
        const result<> status = co_await space.remove<words>(key, consistency_level::local, patience);
        co_return status;
    }

    net::task<result<bool>> expire_after(std::string key, std::optional<std::chrono::seconds> time) override {
        return time ? space.expire_after<words>(key, *time, consistency_level::local, patience)
                    : space.persist<words>(key, consistency_level::local, patience);
    }

    net::task<result<std::optional<std::uint64_t>>> deadline(std::string key) override {
        return space.deadline<words>(key, consistency_level::local, patience);
    }

    net::task<result<key_page>> list(std::string prefix, std::uint64_t cursor, std::size_t limit) override {
        return space.list<words>(prefix, cursor, limit, consistency_level::local, patience);
    }

    subscription on_change(std::string key, event_handler handler) override {
        return space.on_change<words>(key, std::move(handler));
    }

    subscription on_prefix(std::string prefix, event_handler handler,
                           std::function<void()> on_loaded) override {
        return space.on_change_prefix<words>(prefix, std::move(handler), std::move(on_loaded));
    }

    net::task<result<>> add_traced(std::string key, trace_context context) override {
        const auto write = [&] {
            return space.update(add_word, key, "tea", consistency_level::local, patience);
        };
        const result<> written = co_await owner.traced(context, write);
        co_return written;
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
    std::function<std::unique_ptr<node>(net::loop&, const node_options&)> make_node =
        [](net::loop& loop, const node_options& options) {
            type_registry types;
            types.add<words>();
            return std::make_unique<node>(loop, types, options);
        };
};

[[nodiscard]] inline state_kind placed_kind(bool is_user_a_replica, std::uint32_t factor = 3) {
    return {is_user_a_replica ? "placed, on a replica" : "placed, on another node",
            [factor](node& self) {
                return std::make_unique<placed_adapter>(self, keyspace_options{"lab", 4, factor});
            },
            is_user_a_replica};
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
class behaviour_lab {
public:
    explicit behaviour_lab(state_kind kind, node_options options = {})
        : kind_(std::move(kind)), options_(std::move(options)) {
        while (members_.size() < founders) {
            add_node();
        }
        settle();
        for (const node_id id : ids()) {
            if (user == 0 && at(id).is_replica_of(key) == kind_.is_user_a_replica) {
                user = id;
            } else if (at(id).is_replica_of(key)) {
                replicas.push_back(id);
            }
        }
    }

    void add_node() {
        const node_id id(members_.size() + 1);
        members_[id].machine =
            &world.add_node([this, id](net::sim::node& host) { return run(host, id); }, silent());
    }

    [[nodiscard]] std::vector<node_id> ids() const {
        std::vector<node_id> all;
        all.reserve(members_.size());
        for (const auto& each : members_) {
            all.push_back(each.first);
        }
        return all;
    }

    [[nodiscard]] state_adapter& at(node_id id) const { return *members_.at(id).state; }

    [[nodiscard]] node& node_at(node_id id) const { return *members_.at(id).self; }

    [[nodiscard]] net::sim::node& machine(node_id id) const { return *members_.at(id).machine; }

    /// Waits until a condition holds on all running nodes.
    void until_all(const std::function<bool(node_id)>& holds) {
        const auto is_done = [&](node_id id) {
            return members_.at(id).self == nullptr || holds(id);
        };
        for (int steps = 0; steps == 0 || !std::ranges::all_of(ids(), is_done); ++steps) {
            BOOST_TEST_REQUIRE(steps < 300);
            pause();
        }
    }

    void settle() {
        until_all(
            [this](node_id id) { return at(id).is_settled() && !node_at(id).admin().is_time_provisional(); });
    }

    /// Lets changes spread.
    void pause() { world.run_for(200ms); }

    template <class Result>
    Result finish(node_id id, net::task<Result> work) {
        std::optional<Result> outcome;
        machine(id).here().spawn(keep(std::move(work), &outcome));
        BOOST_TEST_REQUIRE(world.run_until([&] { return outcome.has_value(); }, 60s));
        return std::move(outcome).value();
    }

    /// Adds a word on `user`, for all replicas.
    void put(const std::string& name, const std::string& word) {
        BOOST_TEST_REQUIRE(to_string(add(user, name, word, consistency_level::all)) == "ok");
    }

    result<> add(node_id id, const std::string& name, const std::string& word,
                 consistency_level level = consistency_level::local, causal_token* token = nullptr) {
        return finish(id, at(id).add(name, word, level, token));
    }

    /// Returns the result of spell(), or the outcome of a failure.
    std::string read(node_id id, const std::string& name, consistency_level level = consistency_level::local,
                     causal_token* token = nullptr) {
        const result<words> found = finish(id, at(id).read(name, level, token));
        return found ? spell(found.value) : std::string(to_string(found.outcome));
    }

    void remove(node_id id, const std::string& name) { finish(id, at(id).remove(name)).throw_if_failed(); }

    bool expire_after(const std::string& name, std::optional<std::chrono::seconds> time) {
        return finish(user, at(user).expire_after(name, time)).value_or_throw();
    }

    std::optional<std::uint64_t> deadline(const std::string& name) {
        return finish(user, at(user).deadline(name)).value_or_throw();
    }

    /// Closes all links of a node, or allows them again.
    void set_cut_off(node_id id, bool is_cut) const {
        for (const node_id other : ids()) {
            if (other != id) {
                is_cut ? testing::cut(node_at(id), other) : testing::heal(node_at(id), other);
            }
        }
    }

    const std::string key = "{t}a";
    /// The node whose view is tested, and the other replicas of `key`.
    node_id user = 0;
    std::vector<node_id> replicas;

private:
    static constexpr std::uint64_t founders = 4;

    struct member {
        net::sim::node* machine = nullptr;
        node* self = nullptr;
        std::unique_ptr<state_adapter> state;
    };

    [[nodiscard]] static net::loop_options silent() {
        net::loop_options options;
        options.log.level = net::log_level::off;
        return options;
    }

    template <class Result>
    static net::task<> keep(net::task<Result> work, std::optional<Result>* outcome) {
        *outcome = co_await std::move(work);
    }

    net::task<> run(net::sim::node& host, node_id id) {
        node_options options = options_;
        options.id = id;
        options.cluster = "lab";
        options.secret = "a secret of some length";
        options.listen = net::endpoint::any_v4(7000);
        for (std::uint64_t other = 1; other <= std::max<std::uint64_t>(id, founders); ++other) {
            options.peers.push_back("10.0.0." + std::to_string(other) + ":7000");
        }
        const std::unique_ptr<node> self = kind_.make_node(host.here(), options);
        member& entry = members_[id];
        entry.self = self.get();
        entry.state = kind_.open(*self);
        const scope_exit at_end([&entry] {
            entry.state.reset();
            entry.self = nullptr;
        });
        co_await self->run();
    }

    const state_kind kind_;
    const node_options options_;
    std::map<node_id, member> members_;

public:
    /// Declared last, because its processes use the other members until it is destroyed.
    net::sim::world world{1};
};

} // namespace phoenix::replication::testing::behaviour
