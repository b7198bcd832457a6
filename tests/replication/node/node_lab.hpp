// Runs the nodes of a test on one event loop. The nodes are linked over the loopback interface.
//
//   on_each_driver([](node_lab& here, node_log& log) { return talk(here, log); });
#pragma once

#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/status.hpp>

#include "../shared_types.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

using counter = crdt::pn_counter;
using names = crdt::or_set<std::string>;

inline type_registry node_types() {
    type_registry types;
    types.add<counter>("counter");
    types.add<names>("names");
    return types;
}

/// Returns options with short pauses, so that the tests are fast. Timeouts that would change the outcome of a test are
/// so long that a busy machine cannot cause them. A test that needs such a timeout shortens it.
inline node_options options_of_node(node_id id) {
    node_options options;
    options.id = id;
    options.cluster = "lab";
    options.secret = "a secret of some length";
    options.listen = {net::endpoint::loopback_v4(0)};
    options.tuning.session.first_pause = std::chrono::milliseconds(2);
    options.tuning.session.longest_pause = std::chrono::milliseconds(20);
    options.tuning.session.ping_interval = std::chrono::milliseconds(20);
    options.links.silence_max = std::chrono::minutes(1);
    options.tuning.session.close_timeout = std::chrono::seconds(10);
    options.tuning.loading.links_max = std::chrono::minutes(1);
    options.tuning.loading.links_max_beside_open = std::chrono::milliseconds(50);
    options.life.handover_max = std::chrono::milliseconds(20);
    options.bootstrap_delay = std::chrono::milliseconds(20);
    return options;
}

/// Like options_of_node(), for a node that admits newcomers with fewer types.
inline node_options options_of_tolerant_node(node_id id) {
    node_options options = options_of_node(id);
    options.admits_restrictive_nodes = true;
    return options;
}

/// A node that runs in a scope of its own, until stop().
class loopback_node {
public:
    loopback_node(net::loop& owner, const node_options& options, type_registry types,
                  const std::vector<protocol*>& protocols)
        : self_(owner, std::move(types), options), running_(owner) {
        for (protocol* const each : protocols) {
            self_.admin().add_service(*each);
        }
        running_.spawn(self_.run());
    }

    [[nodiscard]] node& operator*() noexcept { return self_; }

    [[nodiscard]] node* operator->() noexcept { return &self_; }

    [[nodiscard]] std::string address() const { return self_.local_endpoint()->to_string(); }

    void add(const std::string& name) {
        self_.open<names>("guests").update([&](auto set) { set.add(name); });
    }

    void count(std::int64_t amount = 1) {
        self_.open<counter>("hits").update(
            [&](auto& state, auto& me) { return state.increment(me, amount); });
    }

    [[nodiscard]] std::int64_t counted() { return self_.open<counter>("hits")->value(); }

    [[nodiscard]] std::size_t links() const { return self_.status().links.size(); }

    /// Shuts the node down like a process that receives SIGTERM.
    [[nodiscard]] net::task<> stop() {
        running_.cancel();
        co_await running_.drain();
    }

private:
    node self_;
    net::scope running_;
};

class node_lab {
public:
    explicit node_lab(net::loop& owner) : loop_(owner) {}

    [[nodiscard]] net::loop& loop() noexcept { return loop_; }

    loopback_node& start(const node_options& options, type_registry types = node_types(),
                         const std::vector<protocol*>& protocols = {}) {
        return *nodes_.emplace_back(
            std::make_unique<loopback_node>(loop_, options, std::move(types), protocols));
    }

    loopback_node& start(node_id id, const std::vector<loopback_node*>& peers = {}) {
        node_options options = options_of_node(id);
        for (loopback_node* const each : peers) {
            options.peers.push_back(each->address());
        }
        return start(options);
    }

    [[nodiscard]] net::task<> stop(loopback_node& which) {
        co_await which.stop();
        std::erase_if(nodes_, [&](const auto& each) { return each.get() == &which; });
    }

    /// Sets the condition that expected() waits for.
    void expect(std::string what, std::function<bool()> holds) {
        what_ = std::move(what);
        holds_ = std::move(holds);
    }

    /// Waits for the condition. Fails the test after 30 s.
    [[nodiscard]] net::task<> expected() {
        const net::monotonic_time late = net::later(loop_.now(), std::chrono::seconds(30));
        while (!holds_()) {
            if (loop_.now() > late) {
                BOOST_FAIL("expected within 30 s: " << what_);
            }
            co_await net::sleep_for(std::chrono::microseconds(200));
        }
    }

    [[nodiscard]] net::task<> stop_all() {
        for (const auto& each : nodes_) {
            co_await each->stop();
        }
        nodes_.clear();
    }

private:
    net::loop& loop_;
    std::vector<std::unique_ptr<loopback_node>> nodes_;
    std::string what_;
    std::function<bool()> holds_;
};

inline net::task<> run_nodes(net::loop* loop, std::function<net::task<>(node_lab&)> body) {
    node_lab here(*loop);
    std::exception_ptr failure;
    try {
        co_await body(here);
    } catch (...) {
        failure = std::current_exception();
    }
    co_await here.stop_all();
    if (failure) {
        std::rethrow_exception(failure);
    }
}

struct node_log {
    std::vector<std::string> lines;

    [[nodiscard]] bool has(std::string_view text) const {
        for (const std::string& each : lines) {
            if (each.contains(text)) {
                return true;
            }
        }
        return false;
    }
};

/// Runs the test once with the default driver, and once with Asio.
inline void on_each_driver(const std::function<net::task<>(node_lab&, node_log&)>& body) {
    for (const net::driver_kind driver : {net::driver_kind::automatic, net::driver_kind::asio}) {
        node_log log;
        net::loop_options options;
        options.driver = driver;
        options.log.level = net::log_level::debug;
        options.log.sink = [&](const net::log_record& each) {
            log.lines.emplace_back(each.message);
        };
        net::loop loop(options);
        BOOST_TEST_CONTEXT("driver " << loop.driver_name()) {
            loop.run(run_nodes(&loop, [&](node_lab& here) { return body(here, log); }));
        }
    }
}

} // namespace phoenix::replication::testing
