// Lets the suite of behaviour use the fields of agents. A key is the id of an agent, which is opened for each call.
#pragma once

#include <phoenix/replication/agents/accept_clients.hpp>
#include <phoenix/replication/agents/agent.hpp>

#include "agents/fields/field_cell.hpp"
#include "behaviour_lab.hpp"

#include <stdexcept>

namespace phoenix::replication::testing::behaviour {

struct note {
    agents::field<words> text;
    agents::field<std::string> title;
};

class field_adapter final : public state_adapter {
public:
    explicit field_adapter(node& self) : node_(self) {}

    net::task<result<>> add(std::string key, std::string word, consistency_level level,
                            causal_token* token) override {
        const auto change = [&word](auto editor) {
            editor.add(word);
        };
        agents::agent<note> one = open(key);
        const call_options options(level, request_timeout, token);
        co_return co_await one.text.update(change, options);
    }

    net::task<result<words>> read(std::string key, consistency_level level, causal_token* token) override {
        agents::agent<note> one = open(key);
        const call_options options(level, request_timeout, token);
        co_return co_await one.text.read(options);
    }

    net::task<result<>> remove(std::string key) override {
        agents::agent<note> one = open(key);
        co_return co_await one.remove();
    }

    net::task<result<bool>> expire_after(std::string key, std::optional<std::chrono::seconds> time) override {
        agents::agent<note> one = open(key);
        net::task<result<bool>> change = time ? one.text.expire_after(*time) : one.text.persist();
        co_return co_await std::move(change);
    }

    net::task<result<std::optional<std::uint64_t>>> deadline(std::string key) override {
        const agents::agent<note> one = open(key);
        const result<> fetched = co_await one.text.read();
        const auto& cell = *agents::detail::field_access::bound_slot(one.text)->find_cell();
        result<std::optional<std::uint64_t>> found(fetched, std::nullopt);
        if (cell.has_value() && cell.has_deadline()) {
            found.value = cell.object()->deadline();
        }
        co_return found;
    }

    net::task<result<key_page>> list(std::string prefix, std::optional<std::string> after,
                                     std::size_t limit) override {
        return node_.agents().list<note>(prefix, std::move(after), limit);
    }

    subscription on_change(std::string key, event_handler handler) override {
        return open(key).text.on_change([key, handler](const words& all, change_event<words> event) {
            event.key = key;
            handler(all, event);
        });
    }

    void accept_clients(client_check check) override {
        accept_client_writes(node_, &note::text, std::move(check));
    }

    std::pair<std::string, std::string> client_names() const override {
        return {codec::client_subscribe::agent_fields, "note.text/"};
    }

    bool has_prefix_events() const override { return false; }

    subscription on_prefix(std::string, event_handler, std::function<void()>) override {
        throw std::logic_error("fields have no subscriptions to a prefix");
    }

    bool is_settled() const override { return node_.status().keyspaces.at(0).is_settled(); }

    bool is_replica_of(const std::string& key) const override {
        return std::ranges::count(open(key).text.replicas(), node_.self().node) > 0;
    }

    std::size_t objects() const override { return node_.status().keyspaces.at(0).objects; }

private:
    [[nodiscard]] agents::agent<note> open(const std::string& key) const {
        return node_.open_agent<note>(key);
    }

    node& node_;
};

[[nodiscard]] inline state_kind field_kind(bool is_user_a_replica) {
    return {is_user_a_replica ? "a field, on a replica" : "a field, on another node",
            [](node& self) { return std::make_unique<field_adapter>(self); }, is_user_a_replica,
            [](test_node& added) {
                added.options.field_shards = 4;
                added.declare = [](agents::schema& kinds) {
                    kinds.add<note>("note");
                };
            }};
}

} // namespace phoenix::replication::testing::behaviour
