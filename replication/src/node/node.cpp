#include <phoenix/replication/node.hpp>

#include <phoenix/config.hpp>
#include <phoenix/crdt/detail/replica_totals.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/replication/raft/kv.hpp>
#include <phoenix/replication/type_registry.hpp>

#include "base/options_check.hpp"
#include "node/backup/kv_restorer.hpp"
#include "node/node_impl.hpp"
#include "node/service_host.hpp"

#include <algorithm>
#include <utility>

namespace phoenix::replication {

namespace detail {

handshake_options handshake_of(const node_options& options, const type_registry& types,
                               const crdt::replica_id& self) {
    handshake_options made;
    made.compression_window_bytes = options.session.compression_window_bytes;
    made.self = self;
    made.cluster = options.cluster;
    made.secret = options.secret;
    made.secret_fallbacks = options.secret_fallbacks;
    for (const auto& each : types.all()) {
        made.types.push_back({each->name(), each->fingerprint()});
    }
    std::ranges::sort(made.types, {}, &codec::type_entry::name);
    for (const auto& each : types.all()) {
        if (each->previous_id() != 0) {
            made.previous_types.push_back(
                {each->name(), type_fingerprint(each->name(), each->version() - 1)});
        }
    }
    made.window_bytes = options.delta.window_bytes;
    made.frames = options.delta.frames;
    made.software = options.software;
    made.accepts_traces = make_tracing != nullptr && options.tracing.writes_max > 0;
    made.security = options.security;
    return made;
}

net::task<result<acknowledgements>> acknowledge_writes(node* owner, std::uint64_t type, bool has_own_delta,
                                                       const consistency_level& wanted,
                                                       net::nanoseconds timeout) {
    PHOENIX_ASSERT(owner != nullptr, "a write with a level needs a handle from node::open()");
    write_mark mark = owner->mark();
    mark.type = type;
    // A write without a delta relies on an earlier write with the same effect, and any node may have made that one.
    return has_own_delta ? owner->until_acknowledged(mark, wanted, timeout)
                         : owner->impl_->data().writes().write_barrier(mark, wanted, timeout);
}

net::task<result<>> acquire_rights(node* owner, const object_type& type, std::string key, std::int64_t amount,
                                   net::nanoseconds timeout) {
    PHOENIX_ASSERT(owner != nullptr, "acquire() needs a handle from node::open()");
    return owner->impl_->rights().acquire(&type, std::move(key),
                                          crdt::detail::unsigned_amount("acquire", amount), timeout);
}

} // namespace detail

net::endpoint listen_addresses::parse(std::string_view address) {
    return naming_option("node_options::listen", [&] { return net::endpoint::parse(address); });
}

void node_options::validate() const {
    constexpr options_check expect("node_options");
    expect(id > 0, "id", "at least 1");
    expect(!codec::is_admin_client(id), "id", "at most 2^64 - 3");
    expect(members.empty() || std::ranges::find(members, id) != members.end(), "members",
           "empty, or to contain this node's id");
    expect(std::ranges::find(members, node_id()) == members.end(), "members", "ids above 0");
    constexpr std::size_t memory_min = 16UL * 1024 * 1024;
    expect(memory_max == 0 || memory_max >= memory_min, "memory_max", "0, or at least 16 MiB");
    expect(zone.size() <= 200, "zone", "at most 200 bytes long");
    expect(shared_settings.size() <= 4096, "shared_settings", "at most 4,096 bytes long");
    expect(updates_kept <= 100'000, "updates_kept", "at most 100,000");
    expect(bootstrap_expect <= raft::configuration::members_max, "bootstrap_expect", "at most 32");
    expect(members.empty() || bootstrap_expect <= members.size(), "bootstrap_expect",
           "at most the number of `members`");
    expect(bootstrap_delay >= net::nanoseconds(0), "bootstrap_delay", "no less than zero");
    const handshake_options greeting = detail::handshake_of(*this, type_registry(), {id, 1});
    greeting.validate("node_options");
    static_cast<void>(credentials_of(greeting));
    session.validate();
    store.validate();
    delta.validate();
    repair.validate();
    durability.validate();
    gc.validate();
    life.validate();
    tracing.validate();
    detector.validate();
    presence.validate();
    pubsub.validate();
    recording.validate();
    raft.validate();
    if (raft_members) {
        raft_members->validate();
    }
}

node::node(net::loop& owner, type_registry types, const node_options& options)
    : services_(std::make_unique<detail::service_host>(owner, options)),
      impl_(
          std::make_unique<detail::node_impl>(owner, std::move(types), detail::with_memory_shares(options))),
      objects_(impl_->data().objects()), changes_(impl_->data().subscribers().changes()) {
    services_->attach(*impl_);
}

node::~node() = default;

crdt::buffer_allocator& node::buffers() noexcept {
    return impl_->data().buffers();
}

void node::add(const std::shared_ptr<service>& added) {
    services_->keep(added);
    services_->add(*added);
}

void node::add(service& added) {
    services_->add(added);
}

raft::group node::open_group(const std::string& name, const std::shared_ptr<raft::state_machine>& machine) {
    PHOENIX_ASSERT(machine != nullptr, "a state machine is not null");
    impl_->formats().declare(services_->groups().format_of(name, *machine));
    services_->keep(machine);
    return services_->groups().open(name, *machine);
}

net::task<result<>> node::finalize_upgrade(net::nanoseconds timeout) {
    return impl_->upgrades().finalize(timeout);
}

raft::kv node::open_kv(const std::string& name) {
    if (!services_->maps.contains(name)) {
        const auto machine = std::make_shared<raft::kv_machine>();
        services_->maps.try_emplace(name, open_group(name, machine), machine);
        services_->backups.group_restorers[name] = detail::kv_restorer(services_->maps.at(name), machine);
    }
    return services_->maps.at(name);
}

member_service* node::members() noexcept {
    return services_->members();
}

const node_options& node::options() const noexcept {
    return services_->options();
}

bool node::dial(const std::string& address) {
    return impl_->sessions().dial(address);
}

bool node::stop_dialling(std::string_view address) {
    return impl_->sessions().stop_dialling(address);
}

net::task<> node::run() {
    return services_->run();
}

net::task<> node::bootstrap(net::nanoseconds timeout) {
    return services_->bootstrap(timeout);
}

net::task<> node::until_rejoined(net::nanoseconds timeout) {
    return services_->groups().until_rejoined(timeout);
}

bool node::is_loading() const noexcept {
    return impl_->data().is_loading();
}

std::string node::loading_obstacle() const {
    return impl_->data().loading_obstacle();
}

net::task<> node::caught_up() {
    return impl_->data().caught_up();
}

std::uint64_t node::cluster_time() const {
    return impl_->cluster_time();
}

std::vector<node_id> node::absent_members() const {
    return impl_->data().absences().absent();
}

void node::set_memory_gauge(std::function<std::size_t()> gauge) {
    impl_->data().census().set_gauge(std::move(gauge));
}

bool node::is_time_provisional() const noexcept {
    return impl_->data().objects().is_time_provisional();
}

std::uint64_t node::stable_time() const noexcept {
    return impl_->data().progress().stable_time();
}

net::task<key_page> node::list_keys(const object_type* type, std::string prefix, std::uint64_t cursor,
                                    std::size_t limit) const {
    if (limit == 0) {
        throw_error(errc::invalid_options, "listing objects: expected a limit of at least 1, found 0");
    }
    constexpr std::size_t examined_per_turn = 4096;
    key_page page;
    // A caller that awaits one small page after the other must not keep the loop either.
    co_await net::next_turn();
    for (std::size_t examined = 1; (cursor = objects_.table().find_present(cursor)) != no_index;
         ++examined, ++cursor) {
        const stored_object& object = objects_.at(cursor);
        if (&object.type() == type && object.key().starts_with(prefix) &&
            !object.is_expired(objects_.wall_time())) {
            if (page.keys.size() == limit) {
                page.next = cursor;
                break;
            }
            page.keys.emplace_back(object.key());
        }
        if (examined % examined_per_turn == 0) {
            co_await net::next_turn();
        }
    }
    co_return page;
}

subscription node::on_change(change_callback callback) {
    return changes_.subscribe(std::move(callback));
}

subscription node::on_remote_change(change_callback callback) {
    return changes_.subscribe(std::move(callback), false);
}

subscription node::on_peer(std::function<void(const peer_event&)> callback) {
    return impl_->data().subscribers().peers().subscribe(std::move(callback));
}

std::optional<net::endpoint> node::local_endpoint() const {
    const std::vector<net::endpoint> all = impl_->sessions().local_endpoints();
    return all.empty() ? std::nullopt : std::optional(all.front());
}

write_mark node::mark() {
    return impl_->data().mark();
}

result<acknowledgements> node::acknowledged(const write_mark& mark, const consistency_level& wanted) const {
    return wanted.check(impl_->data().writes().acknowledged(mark, wanted));
}

net::task<result<acknowledgements>> node::until_acknowledged(write_mark mark, const consistency_level& wanted,
                                                             net::nanoseconds timeout) {
    return impl_->data().writes().until_acknowledged(mark, wanted, timeout);
}

net::task<result<acknowledgements>> node::write_barrier(const consistency_level& wanted,
                                                        net::nanoseconds timeout) {
    return impl_->data().writes().write_barrier(mark(), wanted, timeout);
}

net::task<result<acknowledgements>> node::read_barrier(const consistency_level& wanted,
                                                       net::nanoseconds timeout) {
    return impl_->data().reads().read_barrier(wanted, timeout);
}

causal_token node::token() {
    return impl_->data().token();
}

bool node::has_reached(const causal_token& token) const {
    return impl_->data().tokens().has_reached(token);
}

net::task<result<>> node::reach(const causal_token& token, net::nanoseconds timeout) {
    return impl_->data().tokens().reach(token, timeout);
}

net::task<result<>> node::until_durable() {
    return impl_->until_durable();
}

bool node::is_throttled() const noexcept {
    return impl_->is_throttled();
}

net::task<> node::throttle() {
    co_await impl_->data().throttle();
    // Keyspaces signal no event when their lag ends.
    const net::nanoseconds pause = std::chrono::milliseconds(1);
    while (is_throttled()) {
        co_await net::sleep_for(pause);
    }
}

bool node::is_disk_behind() const noexcept {
    return impl_->data().is_disk_behind();
}

net::task<result<transfer_status>> node::request_full_sync(node_id peer) {
    return impl_->request_full_sync(peer);
}

void node::repair_now() {
    impl_->for_each_copy([](detail::shard& copy) { copy.repairs().repair_now(); });
    impl_->data().repairs().repair_now();
}

bool node::repair_now(node_id peer) {
    if (!impl_->data().repairs().repair_now(peer)) {
        return false;
    }
    impl_->for_each_copy([peer](detail::shard& copy) { copy.repairs().repair_now(peer); });
    return true;
}

net::task<result<>> node::remove_member(node_id node, departure kind, net::nanoseconds timeout,
                                        removal_mode mode) {
    return impl_->remove_member({node, kind, mode}, timeout);
}

bool node::is_banned() const noexcept {
    return impl_->is_banned();
}

bool node::is_suspected(node_id node) const noexcept {
    return impl_->is_suspected(node);
}

void node::replace_credentials(const net::tls_credentials& credentials) {
    impl_->sessions().replace_credentials(credentials);
}

void node::cut(node_id node) {
    impl_->sessions().cut(node);
}

void node::heal(node_id node) {
    impl_->sessions().heal(node);
}

bool node::is_fenced() const noexcept {
    return impl_->is_fenced() && !is_banned();
}

node_status node::status() const {
    return impl_->status(detail::status_scope::full);
}

node_status node::brief_status() const {
    return impl_->status(detail::status_scope::brief);
}

cluster_lag node::lag() const {
    return impl_->lag();
}

std::vector<logged_update> node::recent_updates(std::size_t count) const {
    return impl_->data().recent_updates(count);
}

update_log& node::updates() noexcept {
    return impl_->data().updates();
}

replication::rpc& node::rpc() noexcept {
    return impl_->calls();
}

telemetry::registry& node::metrics() noexcept {
    return impl_->metrics();
}

} // namespace phoenix::replication
