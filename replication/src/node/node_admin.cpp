#include <phoenix/replication/admin.hpp>
#include <phoenix/replication/node.hpp>

#include "node/health_exchange.hpp"
#include "node/node_impl.hpp"
#include "node/service_host.hpp"

#include <fmt/format.h>

#include <utility>

namespace phoenix::replication {

void node_admin::add_service(const std::shared_ptr<service>& added) {
    node_.services_->keep(added);
    node_.services_->add(*added);
}

void node_admin::add_service(service& added) {
    node_.services_->add(added);
}

const node_options& node_admin::options() const noexcept {
    return node_.services_->options();
}

void node_admin::set_memory_max(std::size_t bytes) {
    node_.services_->set_memory_max(bytes);
}

net::task<> node_admin::bootstrap(net::nanoseconds timeout) {
    return node_.services_->bootstrap(timeout);
}

net::task<> node_admin::until_rejoined(net::nanoseconds timeout) {
    return node_.services_->groups().until_rejoined(timeout);
}

bool node_admin::dial(const std::string& address) {
    return node_.impl_->sessions().dial(address);
}

bool node_admin::stop_dialling(std::string_view address) {
    return node_.impl_->sessions().stop_dialling(address);
}

subscription node_admin::on_peer(std::function<void(const peer_event&)> callback) {
    return node_.impl_->data().subscribers().peers().subscribe(std::move(callback));
}

void node_admin::replace_credentials(const net::tls_credentials& credentials) {
    node_.impl_->sessions().replace_credentials(credentials);
}

member_service* node_admin::members() noexcept {
    return &node_.services_->members();
}

net::task<result<>> node_admin::remove_member(node_id node, departure kind, net::nanoseconds timeout,
                                              removal_mode mode) {
    if (const member_list& known = node_.impl_->others().members();
        known.is_banned(node) && !known.is_known(node)) {
        co_return result<>::rejected(errc::invalid_request, fmt::format("node {} was removed already", node));
    }
    co_return result<>(co_await members()->remove(node, kind, timeout, mode));
}

net::task<result<>> node_admin::finalize_upgrade(net::nanoseconds timeout) {
    return node_.impl_->upgrades().finalize(timeout);
}

void node_admin::repair_now() {
    node_.impl_->for_each_copy([](detail::shard& copy) { copy.repairs().repair_now(); });
    node_.impl_->data().repairs().repair_now();
}

bool node_admin::repair_now(node_id peer) {
    if (!node_.impl_->data().repairs().repair_now(peer)) {
        return false;
    }
    node_.impl_->for_each_copy([peer](detail::shard& copy) { copy.repairs().repair_now(peer); });
    return true;
}

net::task<result<transfer_status>> node_admin::request_full_sync(node_id peer) {
    return node_.impl_->request_full_sync(peer);
}

std::string node_admin::loading_obstacle() const {
    return node_.impl_->describe_loading();
}

bool node_admin::is_banned() const noexcept {
    return node_.impl_->is_banned();
}

bool node_admin::is_fenced() const noexcept {
    return node_.impl_->is_fenced() && !node_.impl_->stays_out();
}

bool node_admin::is_suspected(node_id node) const noexcept {
    return node_.impl_->is_suspected(node);
}

net::task<result<>> node_admin::correct_time() {
    return detail::correct_time(node_);
}

bool node_admin::is_time_provisional() const noexcept {
    return node_.impl_->data().objects().is_time_provisional();
}

std::uint64_t node_admin::stable_time() const noexcept {
    return node_.impl_->data().delta().times().stable();
}

result<acknowledgements> node_admin::acknowledged(const write_mark& mark,
                                                  const consistency_level& wanted) const {
    return wanted.check(node_.impl_->data().writes().acknowledged(mark, wanted));
}

bool node_admin::is_disk_behind() const noexcept {
    return node_.impl_->data().is_disk_behind();
}

bool node_admin::is_throttled() const noexcept {
    return node_.impl_->is_throttled();
}

cluster_lag node_admin::lag() const {
    return node_.impl_->lag();
}

std::vector<logged_update> node_admin::recent_updates(std::size_t count) const {
    detail::node_impl& core = *node_.impl_;
    detail::shard& data = core.data();
    return data.updates().last(count, data.self().node, data.delta().joined(), core.loop().now(),
                               core.cluster_time());
}

telemetry::registry& node_admin::metrics() noexcept {
    return node_.impl_->metrics();
}

} // namespace phoenix::replication
