// Replication nodes on simulated machines.
//
//   sim_lab here;
//   sim_peer& one = here.add(here.options(1, {"peers.internal:7000"}));
//   here.all.run_for(10s);
//   BOOST_TEST(one.links() == 1U);
#pragma once

#include <phoenix/crdt/grow_counter.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/status.hpp>
#include <phoenix/replication/telemetry.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <list>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication::testing {

inline net::task<> keep_result(net::task<result<>> work, std::optional<result<>>* into) {
    result<> returned = co_await std::move(work);
    *into = std::move(returned);
}

/// Lets time pass until a call of node_admin::remove_member() on `machine` has ended.
inline result<> await_removal(net::sim::world& world, net::sim::node& machine, net::task<result<>> removal) {
    std::optional<result<>> found;
    machine.here().spawn(keep_result(std::move(removal), &found));
    static_cast<void>(world.run_until([&] { return found.has_value(); }, std::chrono::minutes(1)));
    return found.value();
}

class sim_peer {
public:
    explicit sim_peer(node_options options) : options(std::move(options)) {}

    /// Options for the next start of the machine's process.
    node_options options;
    /// An optional function that registers further types at each start.
    void (*add_types)(type_registry&) = nullptr;
    /// If false, the node has only the types of `add_types`.
    bool has_usual_types = true;
    /// An optional protocol that is added to the node at each start.
    protocol* own_protocol = nullptr;
    /// The log lines of this machine's processes, from level info on.
    std::vector<std::string> said;
    /// The same lines as JSON.
    std::vector<std::string> events;
    /// Number of these lines that were warnings or worse.
    std::size_t warnings = 0;

    [[nodiscard]] node& operator*() const noexcept { return *running_; }

    [[nodiscard]] node* operator->() const noexcept { return running_; }

    [[nodiscard]] bool is_running() const noexcept { return running_ != nullptr; }

    [[nodiscard]] net::sim::node& machine() const noexcept { return *machine_; }

    [[nodiscard]] std::size_t links() const {
        return running_ != nullptr ? running_->status().links.size() : 0;
    }

    [[nodiscard]] bool is_linked(node_id id) const {
        return running_ != nullptr && std::ranges::any_of(running_->status().links, [id](const auto& each) {
                   return each.peer.node == id;
               });
    }

    result<> forget(node_id gone, departure kind = departure::for_now,
                    removal_mode mode = removal_mode::checked) const {
        return await_removal(
            *world_, *machine_,
            running_->admin().remove_member(gone, kind, member_service::default_timeout, mode));
    }

    [[nodiscard]] bool has_said(std::string_view text) const {
        return std::ranges::any_of(
            said, [text](const std::string& each) { return each.find(text) != std::string::npos; });
    }

    [[nodiscard]] bool has_event(std::string_view json) const {
        return std::ranges::any_of(
            events, [json](const std::string& each) { return each.find(json) != std::string::npos; });
    }

private:
    friend class sim_lab;

    struct presence {
        presence(sim_peer& of, node& self) : of(of) { of.running_ = &self; }

        presence(const presence&) = delete;
        presence& operator=(const presence&) = delete;

        ~presence() { of.running_ = nullptr; }

        sim_peer& of;
    };

    [[nodiscard]] static net::task<> run(net::sim::node& machine, sim_peer& peer) {
        type_registry types;
        if (peer.has_usual_types) {
            types.add<crdt::grow_counter>("counter");
            types.add<crdt::or_set<std::string>>("set");
            types.add<crdt::pn_counter>("note", 1, durability::memory);
        }
        if (peer.add_types != nullptr) {
            peer.add_types(types);
        }
        node self(machine.here(), types, peer.options);
        if (peer.own_protocol != nullptr) {
            self.admin().add_service(*peer.own_protocol);
        }
        const presence here(peer, self);
        co_await self.run();
    }

    node* running_ = nullptr;
    net::sim::node* machine_ = nullptr;
    net::sim::world* world_ = nullptr;
};

class sim_lab {
public:
    explicit sim_lab(std::uint64_t seed = 1, const net::sim::plan& plan = {}) : all(seed, plan) {}

    [[nodiscard]] static node_options options(node_id id, std::vector<std::string> peers = {}) {
        node_options settings;
        settings.id = id;
        settings.cluster = "lab";
        settings.secret = "a secret of some length";
        settings.listen = {net::endpoint::any_v4(7000)};
        settings.peers = std::move(peers);
        return settings;
    }

    /// Adds a machine. Addresses count up from 10.0.0.1. The machine's process starts when the test lets time pass.
    sim_peer& add(node_options options) {
        sim_peer& added = peers_.emplace_back(std::move(options));
        net::loop_options logged;
        logged.log.sink = [&added](const net::log_record& each) {
            added.said.emplace_back(each.message);
            added.events.push_back(to_json_line(each));
            added.warnings += each.level >= net::log_level::warning ? 1 : 0;
        };
        added.world_ = &all;
        added.machine_ = &all.add_node(
            [&added](net::sim::node& machine) { return sim_peer::run(machine, added); }, logged);
        return added;
    }

private:
    // Declared before `all`, because the simulated nodes use the peers until `all` is destroyed.
    std::list<sim_peer> peers_;

public:
    net::sim::world all;
};

} // namespace phoenix::replication::testing
