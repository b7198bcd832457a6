#include "node/service_host.hpp"

#include <phoenix/config.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/error.hpp>

#include "node/health_exchange.hpp"
#include "node/list_keeper.hpp"
#include "node/node_impl.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <system_error>
#include <utility>

namespace phoenix::replication::detail {

namespace {

[[nodiscard]] raft::service_settings raft_settings_of(const node_options& options) {
    raft::service_settings settings{service_options_of(options), options.bootstrap_expect};
    settings.has_full_frames = options.tuning.delta.frames.frame_bytes_max >= codec::limits().frame_bytes_max;
    settings.parent = options.directory;
    settings.list_group = list_keeper::group_name;
    if (settings.directory.empty() && !options.directory.empty()) {
        settings.directory = options.directory + "/raft";
    }
    return settings;
}

} // namespace

service_host::service_host(net::loop& owner, const node_options& options)
    : loop_(owner), options_(options), groups_(owner, options.id, raft_settings_of(options)) {}

service_host::~service_host() {
    while (!owned_.empty()) {
        owned_.pop_back();
    }
}

void service_host::set_memory_max(std::size_t bytes) {
    validate_memory_max(bytes);
    options_.memory_max = bytes;
    groups_.set_memory_max(bytes);
    core_->set_memory_shares(with_memory_shares(options_));
}

void service_host::attach(node_impl& core) {
    core_ = &core;
    groups_.set_scheduler(std::bind_front(&change_feed::defer, &core.data().subscribers().changes()));
    groups_.set_cluster_clock(std::bind_front(&node_impl::cluster_time, &core));
    core.on_separated(std::bind_front(&raft::raft_service::separate_from, &groups_));
    groups_.set_memory_max(options_.memory_max);
    groups_.on_log_bytes(
        std::bind_front(&memory_census::set_auxiliary, &core.data().census(), &auxiliary_memory::raft_logs));
    add(groups_);
    core.backups().skipped_groups.emplace(list_keeper::group_name);
    core.restore().attach(groups_);
    keep(serve_health(core, *this));
    add(members_.emplace(loop_, options_, core.identity(), groups_));
}

void service_host::add(service& added) {
    if (has_started_) {
        throw_error(errc::invalid_options, "adding a service: expected a node that does not run yet");
    }
    add_at_any_time(added);
}

void service_host::add_at_any_time(service& added) {
    core_->add(added);
    services_.push_back(&added);
    if (tasks_ != nullptr) {
        tasks_->spawn(added.run());
    }
}

void service_host::keep(std::shared_ptr<void> owned) {
    PHOENIX_ASSERT(owned != nullptr, "a service, a state machine or a handler is not null");
    owned_.push_back(std::move(owned));
}

net::task<> service_host::run() {
    has_started_ = true;
    // Waiting tasks fail only now, so that their errors cannot hide the one that has ended the node.
    const scope_exit at_end([this] { core_->close(); });
    try {
        co_await net::when_all(core_->run(), net::with_scope(&run_services, this));
    } catch (const std::system_error& e) {
        if (e.code() != errc::unknown_type || agents == nullptr) {
            throw;
        }
        throw_error(
            errc::unknown_type,
            fmt::format("starting a node with agents: if this release has removed or changed the last field "
                        "of a CRDT type, declare a field of that type again, for example with a new name and "
                        "policy::local. The directory is intact. The cause: {}",
                        e.what()));
    }
}

net::task<> service_host::run_services(net::scope& children, service_host* host) {
    for (service* const each : host->services_) {
        children.spawn(each->run());
    }
    host->tasks_ = &children;
    const scope_exit at_end([host] { host->tasks_ = nullptr; });
    co_await net::sleep_until(net::no_deadline);
}

net::task<> service_host::bootstrap(net::nanoseconds timeout) {
    if (const result<std::uint64_t> founded = co_await members_->bootstrap(timeout); !founded) {
        throw_error(errc::unavailable, "founding the cluster: " + founded.reason);
    }
    co_await groups_.bootstrap_groups(list_keeper::group_name, timeout);
}

} // namespace phoenix::replication::detail
