#include "test_cluster.hpp"

#include <phoenix/net/file.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include <algorithm>
#include <stdexcept>
#include <system_error>

namespace phoenix::replication::testing {

namespace {

[[nodiscard]] bool any_contains(const std::vector<std::string>& lines, std::string_view text) {
    return std::ranges::any_of(lines,
                               [text](const std::string& each) { return each.find(text) != each.npos; });
}

[[nodiscard]] net::task<> create_directories(node_options options) {
    const std::vector<std::string> paths{options.directory, options.raft.directory};
    for (const std::string& path : paths) {
        if (path.size() > 1) {
            co_await ensure_directory(path);
        }
    }
}

} // namespace

net::task<> ensure_directory(std::string path) {
    try {
        co_await net::create_directory(std::move(path));
    } catch (const std::system_error& e) {
        if (e.code() != std::errc::file_exists) {
            throw;
        }
    }
    co_await net::sync_directory("/");
}

void fail_wait(net::nanoseconds at_most, std::source_location caller) {
    throw std::runtime_error(std::string(caller.file_name()) + ":" + std::to_string(caller.line()) +
                             ": expected the wait to end within " +
                             std::to_string(at_most / std::chrono::milliseconds(1)) + " ms");
}

// --- A node.

void test_node::start_with(service& added) {
    on_start = [&added](node& self) {
        self.admin().add_service(added);
    };
}

net::sim::program test_node::program() {
    return [this](net::sim::node& machine) {
        machine_ = &machine;
        return run(machine);
    };
}

bool test_node::has_said(std::string_view text) const {
    return any_contains(said, text);
}

bool test_node::has_event(std::string_view json) const {
    return any_contains(events, json);
}

std::string test_node::address() const {
    return machine_->address().with_port(options.listen.at(0).port()).to_string();
}

std::size_t test_node::links() const {
    return is_running() ? running_->status().links.size() : 0;
}

bool test_node::is_linked(node_id peer) const {
    return is_running() && std::ranges::any_of(running_->status().links, [peer](const link_status& each) {
               return each.peer.node == peer;
           });
}

bool test_node::has_settled() const {
    if (!is_running()) {
        return !machine().is_up();
    }
    const cluster_lag lag = running_->admin().lag();
    const auto is_current = [](const member_lag& member) {
        return member.reached == member_route::unreachable || member.is_up_to_date();
    };
    return !running_->is_loading() && !lag.is_incomplete && lag.missing_batches == 0 &&
           std::ranges::all_of(lag.members, is_current) &&
           std::ranges::all_of(running_->status().keyspaces, &keyspace_status::is_settled);
}

void test_node::post(std::function<void()> action) const {
    if (is_running()) {
        machine_->here().post([this, action = std::move(action)] {
            if (is_running()) {
                action();
            }
        });
    }
}

net::task<> test_node::run(net::sim::node& machine) {
    try {
        net::task<> preparing = prepare ? prepare() : create_directories(options);
        co_await std::move(preparing);
        co_await run_node(machine.here());
    } catch (const std::exception& e) {
        if (on_failure) {
            on_failure(e);
        }
        throw;
    }
}

net::task<> test_node::run_node(net::loop& here) {
    const node_options complete = co_await borrow_identity(options);
    agents::schema kinds;
    std::optional<node> self;
    if (declare) {
        declare(kinds);
        self.emplace(here, complete, kinds);
    } else {
        self.emplace(here, types, complete);
    }
    running_ = &*self;
    const scope_exit at_end([this] {
        if (on_end) {
            on_end();
        }
        running_ = nullptr;
        while (!kept_.empty()) {
            kept_.pop_back();
        }
    });
    if (on_start) {
        on_start(*self);
    }
    net::task<> serving = serve ? serve(*self) : self->run();
    co_await std::move(serving);
}

// --- The cluster.

node_options test_cluster::options(node_id id, std::vector<std::string> peers) {
    node_options made{.id = id, .cluster = "lab", .secret = "a secret of some length"};
    made.listen = net::endpoint::any_v4(7000);
    made.peers = std::move(peers);
    made.bootstrap_delay = std::chrono::milliseconds(50);
    return made;
}

std::string test_cluster::address_of(std::size_t number) {
    return "10.0.0." + std::to_string(number) + ":7000";
}

std::vector<std::string> test_cluster::addresses(std::size_t count) {
    std::vector<std::string> all;
    while (all.size() < count) {
        all.push_back(address_of(all.size() + 1));
    }
    return all;
}

test_node& test_cluster::add(node_options options, const std::optional<net::loop_options>& loop) {
    net::loop_options logged;
    logged.log.sink = [this, number = nodes().size() + 1](const net::log_record& each) {
        test_node& own = at(number);
        own.said.emplace_back(each.message);
        own.events.push_back(to_json_line(each));
        own.warnings += each.level >= net::log_level::warning ? 1 : 0;
    };
    test_node& added = add_machine(loop.value_or(logged));
    added.options = std::move(options);
    added.types.add<crdt::grow_counter>("counter");
    added.types.add<crdt::or_set<std::string>>("set");
    added.types.add<crdt::pn_counter>("note", 1, durability::memory);
    return added;
}

test_node& test_cluster::add() {
    return add(options(node_id(nodes().size() + 1), addresses(nodes().size())));
}

void test_cluster::cut_unnamed_links() {
    // A founding needs links between all founders.
    await([this] {
        return std::ranges::all_of(nodes(), [this](const test_node& each) {
            return each.is_running() && each->admin().members()->status().members.size() == nodes().size();
        });
    });
    world.run_for(std::chrono::milliseconds(500));
    const auto names = [](const test_node& one, const test_node& other) {
        return std::ranges::count(one.options.peers, other.address()) > 0;
    };
    for (std::size_t one = 1; one <= nodes().size(); ++one) {
        for (std::size_t other = 1; other < one; ++other) {
            if (!names(at(one), at(other)) && !names(at(other), at(one))) {
                world.cut(machine(one), machine(other));
            }
        }
    }
}

test_node& test_cluster::add_dialling(const std::vector<std::size_t>& numbers) {
    test_node& added = add(options(node_id(nodes().size() + 1)));
    for (const std::size_t number : numbers) {
        added.options.peers.push_back(address_of(number));
    }
    return added;
}

test_node& test_cluster::add_guest() {
    return add({.cluster = "lab", .secret = options(1).secret, .peers = {address_of(1)}, .is_guest = true});
}

std::deque<test_node>& test_cluster::add_mesh(std::size_t count) {
    for (node_id id = 1; id <= count; ++id) {
        add(options(id, addresses(count)));
    }
    return nodes();
}

result<> test_cluster::forget(const test_node& on, node_id gone, departure kind, removal_mode mode) {
    return await(on, on->admin().remove_member(gone, kind, member_service::default_timeout, mode));
}

} // namespace phoenix::replication::testing
