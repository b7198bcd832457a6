// A part that a node hosts: one protocol (protocol.hpp) or a set of them, with an optional task and metrics.
//
//   class census final : public replication::service {
//       void attach(const node_context& node) override { detector_ = &node.detector; }
//       net::task<> run() override { ... }
//       void write_metrics(telemetry::metric_writer& out) const override { ... }
//   };
//   node.add(std::make_shared<census>());
//
// All functions are called on the loop's thread.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/task.hpp>

#include <vector>

namespace phoenix::net {
class loop;
}

namespace phoenix::replication {

class failure_detector;
class member_host;
class membership;
class protocol;
class rpc;

namespace placement {
struct domain_settings;
}

namespace telemetry {
class metric_writer;
}

/// The parts of a node that its services may use. Keep a copy, or single references. They are valid during every call
/// from the node and during service::run(), but not in the service's destructor.
struct node_context {
    net::loop& loop;
    /// The identity of the node. It gets a later incarnation if the node reloads.
    const crdt::replica_id& self;
    const membership& members;
    const failure_detector& detector;
    rpc& calls;
    /// The settings for further replication domains.
    const placement::domain_settings& domains;
    /// Control over the links and the members, for the services of Phoenix itself.
    member_host& host;
};

class service {
public:
    service() = default;
    service(const service&) = delete;
    service& operator=(const service&) = delete;
    virtual ~service() = default;

    /// Called once, by node::add(). If this throws, the service is not added.
    virtual void attach(const node_context& /*node*/) {}

    /// Returns the protocols of which the service consists. The node attaches them, passes them their frames and
    /// collects their metrics. If they have tasks, this service's run() must run them.
    [[nodiscard]] virtual std::vector<protocol*> protocols() { return {}; }

    /// Does the background work. Starts with node::run(), and is cancelled when the node begins to stop. An exception
    /// stops the node, and node::run() throws it.
    [[nodiscard]] virtual net::task<> run() { co_return; }

    /// Called for each scrape of node::metrics(). Must not block.
    virtual void write_metrics(telemetry::metric_writer& /*out*/) const {}
};

} // namespace phoenix::replication
