// Owns the services of a node, and runs them beside it.
//
// The services start with the node. They are cancelled at the moment when the node begins to stop, so they can hand
// over their duties while the links are still up (protocol::delays_stop). They are destroyed after the rest of the
// node, which refers to their protocols, and in the reverse order of their creation.
#pragma once

#include <phoenix/net/scope.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include "raft/group/raft_service.hpp"

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

namespace phoenix::replication {
class keyspace_service;
}

namespace phoenix::replication::detail {

class service_host {
public:
    service_host(net::loop& owner, const node_options& options);
    service_host(const service_host&) = delete;
    service_host& operator=(const service_host&) = delete;
    ~service_host();

    /// Adds the built-in services to `core`. Call this before the functions below.
    void attach(node_impl& core);

    /// Like the functions of the same names in `node`.
    void add(service& added);
    [[nodiscard]] net::task<> run();
    [[nodiscard]] net::task<> bootstrap(net::nanoseconds timeout);

    /// Like add(), for a service that copes with peers that have begun without it.
    void add_at_any_time(service& added);

    /// Keeps an object alive as long as the node. Precondition: it is not null.
    void keep(std::shared_ptr<void> owned);

    [[nodiscard]] const node_options& options() const noexcept { return options_; }

    /// See node_admin::set_memory_max().
    void set_memory_max(std::size_t bytes);

    [[nodiscard]] node_impl& core() noexcept { return *core_; }

    [[nodiscard]] raft::raft_service& groups() noexcept { return groups_; }

    [[nodiscard]] member_service& members() noexcept { return *members_; }

    /// The services of the libraries above this one. Each is null until its library has added it.
    agents::agent_service* agents = nullptr;
    keyspace_service* keyspaces = nullptr;
    /// Calls keyspace_service::visit_shards(), which this library does not link. Empty while `keyspaces` is null.
    std::function<void(std::size_t, std::size_t,
                       const std::function<void(const keyspace_options&, std::uint32_t, shard_status)>&)>
        visit_shards;
    /// The results of node::open_kv().
    std::map<std::string, raft::kv> maps;

private:
    [[nodiscard]] static net::task<> run_services(net::scope& children, service_host* host);

    net::loop& loop_;
    node_options options_;
    node_impl* core_ = nullptr;
    raft::raft_service groups_;
    std::optional<member_service> members_;
    std::vector<std::shared_ptr<void>> owned_;
    std::vector<service*> services_;
    /// Null unless the services run.
    net::scope* tasks_ = nullptr;
    bool has_started_ = false;
};

} // namespace phoenix::replication::detail
