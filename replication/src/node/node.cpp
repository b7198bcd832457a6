#include <phoenix/replication/node.hpp>

#include <phoenix/codec/detail/compressor.hpp>
#include <phoenix/config.hpp>
#include <phoenix/crdt/detail/replica_totals.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/result.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/replication/raft/kv.hpp>
#include <phoenix/replication/type_registry.hpp>

#include "base/number_max.hpp"
#include "base/options_check.hpp"
#include "cluster/list_rules.hpp"
#include "node/node_impl.hpp"
#include "node/service_host.hpp"
#include "raft/kv/kv_machine.hpp"
#include "shard/store/key_listing.hpp"
#include "transport/compression_choice.hpp"

#include <algorithm>
#include <type_traits>
#include <utility>

namespace phoenix::replication {

namespace {

[[nodiscard]] consistency_level node_barrier_level(const call_options& options, std::string_view call) {
    detail::expect_no_token(options, call);
    return detail::required_level(options, call);
}

/// Waits until the node has read its directory, and returns the rest of `timeout`.
[[nodiscard]] net::task<result<net::nanoseconds>> await_directory(detail::node_impl* core,
                                                                  net::nanoseconds timeout) {
    const net::monotonic_time began = core->loop().now();
    const auto read = co_await net::as_result(net::with_deadline(core->until_directory_read(), timeout));
    if (read.error() == net::errc::timed_out) {
        co_return result<>::rejected(errc::not_ready, "this node has not read its directory yet");
    }
    read.value();
    co_return result<net::nanoseconds>::ok(timeout - std::min(timeout, core->loop().now() - began));
}

[[nodiscard]] net::task<result<acknowledgements>> reject_barrier(result<> refusal) {
    co_return refusal;
}

template <class Call>
[[nodiscard]] std::invoke_result_t<Call, net::nanoseconds>
call_after_reading(detail::node_impl* core, net::nanoseconds timeout, Call call) {
    const result<net::nanoseconds> left = co_await await_directory(core, timeout);
    if (!left) {
        co_return result<>(left);
    }
    co_return co_await call(left.value);
}

/// Returns the task of call(timeout). If the node has yet to read its directory, the call follows that wait.
template <class Call>
[[nodiscard]] auto once_read(detail::node_impl& core, net::nanoseconds timeout, Call call) {
    return core.data().objects().is_unread() ? call_after_reading(&core, timeout, std::move(call))
                                             : call(timeout);
}

} // namespace

namespace detail {

handshake_options handshake_of(const node_options& options, const type_registry& types,
                               const crdt::replica_id& self) {
    handshake_options made;
    made.compression_window_bytes = options.tuning.session.compression_window_bytes;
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
    made.window_bytes = options.tuning.delta.window_bytes;
    made.frames = options.tuning.delta.frames;
    made.software = options.software;
    made.security = options.security;
    return made;
}

net::task<result<acknowledgements>> acknowledge_writes(node* owner, std::uint64_t type, bool has_own_delta,
                                                       const call_options& options) {
    PHOENIX_ASSERT(owner != nullptr, "a write with a level needs a handle from node::open()");
    write_tracker& writes = owner->impl_->data().writes();
    if (has_own_delta) {
        return writes.acknowledge_writes(type, level_or_local(options), options.timeout);
    }
    // A write without a delta relies on an earlier write with the same effect, and any node may have made that one.
    write_mark mark = owner->mark();
    mark.type = type;
    return writes.write_barrier(mark, level_or_local(options), options.timeout);
}

result<> expect_members(node* owner, const call_options& options) {
    PHOENIX_ASSERT(owner != nullptr, "a write with a level needs a handle from node::open()");
    return node_access::impl(*owner).expect_members(level_or_local(options));
}

void close_batch(node* owner) {
    PHOENIX_ASSERT(owner != nullptr, "a write with a level needs a handle from node::open()");
    static_cast<void>(owner->mark());
}

net::task<result<>> acquire_rights(node* owner, const object_type& type, std::string key, std::int64_t amount,
                                   net::nanoseconds timeout) {
    PHOENIX_ASSERT(owner != nullptr, "acquire() needs a handle from node::open()");
    node_impl& core = *owner->impl_;
    const std::uint64_t wanted = crdt::detail::unsigned_amount("acquire", amount);
    return once_read(core, timeout,
                     [&core, &type, key = std::move(key), wanted](net::nanoseconds left) mutable {
                         return core.rights().acquire(&type, std::move(key), wanted, left);
                     });
}

} // namespace detail

net::endpoint listen_addresses::parse(std::string_view address) {
    return naming_option("node_options::listen", [&] { return net::endpoint::parse(address); });
}

[[gnu::cold]] void node_options::validate() const {
    constexpr options_check expect("node_options");
    if (is_guest) {
        expect(id == 0 || codec::is_guest(id), "id", "0 for a guest");
        expect(!peers.empty(), "peers", "the address of a member, for a guest");
        expect(directory.empty(), "directory", "empty for a guest");
        expect(raft.directory.empty(), "raft.directory", "empty for a guest");
        expect(!raft_members || raft_members->directory.empty(), "raft_members.directory",
               "empty for a guest");
        expect(restore_from.empty(), "restore_from", "empty for a guest");
        expect(!life.starts_leniently, "life.starts_leniently", "false for a guest");
    } else {
        expect(id > 0, "id", "at least 1");
        expect(id != codec::applicant_node && !codec::is_guest(id), "id",
               "none of the 201 ids from 9e15 on, which belong to guests");
        expect(!codec::is_admin_client(id), "id", "at most 2^64 - 3");
    }
    expect(guest_absence_max >= std::chrono::seconds(1), "guest_absence_max", "at least 1 s");
    expect(incarnation <= usual_incarnation_max, "incarnation", "at most 4.2e15");
    expect(software.size() <= tuning.delta.frames.text_bytes_max, "software", "at most 1,024 bytes long");
    expect(links.compression <= link_compression::zstd, "links.compression", "a value of link_compression");
    expect(links.compression <= link_compression::none ||
               codec::is_supported(forced_method(links.compression)),
           "links.compression", "a method whose library was found when Phoenix was built");
    expect(members.empty() || is_guest || std::ranges::contains(members, id), "members",
           "empty, or to contain this node's id");
    expect(!std::ranges::contains(members, node_id()), "members", "ids above 0");
    // After a start without data, such a node would take itself for the whole cluster, and finalize alone.
    expect(!finalizes_upgrades || !peers.empty() || !members.empty(), "finalizes_upgrades",
           "false, unless `peers` or `members` names the nodes of the cluster");
    // A lenient node would restore the backup alone, and then revive removed data in its running cluster.
    expect(restore_from.empty() || !life.starts_leniently, "restore_from", "empty for a lenient start");
    detail::validate_memory_max(memory_max);
    expect(is_member_address(address.value_or("")), "address",
           "empty, or HOST:PORT at which other nodes can dial this one (no wildcard, and not port 0)");
    expect(zone.size() <= 200, "zone", "at most 200 bytes long");
    expect(shared_settings.size() <= 4096, "shared_settings", "at most 4,096 bytes long");
    expect(updates_kept <= 100'000, "updates_kept", "at most 100,000");
    expect(bootstrap_expect <= raft::configuration::voters_max, "bootstrap_expect", "at most 32");
    expect(members.empty() || bootstrap_expect <= members.size(), "bootstrap_expect",
           "at most the number of `members`");
    expect(bootstrap_delay >= net::nanoseconds(0), "bootstrap_delay", "no less than zero");
    expect(move_bytes_per_second_max > 0, "move_bytes_per_second_max", "at least 1");
    expect(field_shards >= 1 && field_shards <= 4096, "field_shards", "from 1 to 4096");
    expect(tuning.recording_buffer_bytes_max >= 4096, "tuning.recording_buffer_bytes_max", "at least 4 KiB");
    session_options_of(*this).validate();
    delta_options_of(*this).validate();
    const handshake_options greeting =
        detail::handshake_of(*this, type_registry(), {is_guest ? node_id(codec::applicant_node) : id, 1});
    greeting.validate("node_options");
    static_cast<void>(credentials_of(greeting));
    tuning.store.validate();
    repair_options_of(*this).validate();
    durability_options_of(*this).validate();
    gc_options_of(*this).validate();
    life_cycle_options_of(*this).validate();
    presence.validate();
    pubsub.validate();
    recording.validate();
    service_options_of(*this).validate();
}

node::node(net::loop& owner, type_registry types, const node_options& options)
    : services_(std::make_unique<detail::service_host>(owner, options)),
      impl_(
          std::make_unique<detail::node_impl>(owner, std::move(types), detail::with_memory_shares(options))),
      objects_(impl_->data().objects()), changes_(impl_->data().subscribers().changes()) {
    services_->attach(*impl_);
}

node::~node() = default;

operation_label::operation_label(node& writer, std::string_view operation) noexcept
    : operation_label(detail::node_access::impl(writer).data().updates(), operation) {}

void detail::node_access::set_view_bytes(node& owner, std::size_t bytes) noexcept {
    impl(owner).data().census().set_auxiliary(&auxiliary_memory::views, bytes);
}

raft::group node::open_group(const std::string& name, const std::shared_ptr<raft::state_machine>& machine) {
    PHOENIX_ASSERT(machine != nullptr, "a state machine is not null");
    impl_->formats().declare(services_->groups().format_of(name, *machine));
    services_->keep(machine);
    return services_->groups().open(name, *machine);
}

raft::kv node::open_kv(const std::string& name) {
    if (!services_->maps.contains(name)) {
        const auto machine = std::make_shared<raft::kv_machine>();
        services_->maps.try_emplace(name, open_group(name, machine), machine);
    }
    return services_->maps.at(name);
}

net::task<> node::run() {
    return services_->run();
}

net::task<> node::until_directory_read() {
    return impl_->until_directory_read();
}

bool node::is_loading() const noexcept {
    return impl_->is_loading() || impl_->data().is_torn();
}

net::task<> node::caught_up() {
    return impl_->until_ready();
}

std::uint64_t node::cluster_time() const {
    return impl_->cluster_time();
}

net::task<result<key_page>> node::list_keys(const object_type* type, std::string prefix,
                                            std::optional<std::string> after, std::size_t limit,
                                            call_options options) {
    if (limit == 0) {
        throw_error(errc::invalid_options, "listing objects: expected a limit of at least 1, found 0");
    }
    detail::expect_no_token(options, "listing objects");
    const result<net::nanoseconds> left = co_await await_directory(impl_.get(), options.timeout);
    if (!left) {
        co_return result<>(left);
    }
    options.timeout = left.value;
    if (!detail::level_or_local(options).is_local()) {
        const result<> fresh = co_await read_barrier(options);
        if (!fresh) {
            co_return fresh;
        }
    }
    constexpr std::size_t steps_at_once = 128;
    key_listing listing(*type, std::move(prefix), std::move(after), limit);
    std::optional<key_listing::page> found;
    while (!found) {
        // This comes first, since a caller that awaits one small page after the other must not keep the loop either.
        co_await net::next_turn();
        net::background_slice slice = objects_.background();
        do {
            std::size_t steps = steps_at_once;
            found = listing.advance(objects_, steps);
        } while (!found && !slice.spend(steps_at_once));
    }
    key_page page{std::move(found->first)};
    if (found->second) {
        page.next = page.keys.back();
    }
    co_return result<key_page>::ok(std::move(page));
}

subscription node::on_any_change(change_callback callback, change_source source) {
    return changes_.subscribe(std::move(callback), source == change_source::any);
}

std::optional<net::endpoint> node::local_endpoint() const {
    const std::vector<net::endpoint> all = impl_->sessions().local_endpoints();
    return all.empty() ? std::nullopt : std::optional(all.front());
}

write_mark node::mark() {
    objects_.expect_no_open_change("node::mark()");
    return impl_->data().mark();
}

net::task<result<acknowledgements>> node::until_acknowledged(write_mark mark, const call_options& options) {
    const consistency_level wanted = node_barrier_level(options, "awaiting acknowledgements");
    if (result<> allowed = impl_->expect_members(wanted); !allowed) {
        return reject_barrier(std::move(allowed));
    }
    return impl_->data().writes().until_acknowledged(mark, wanted, options.timeout);
}

net::task<result<acknowledgements>> node::write_barrier(const call_options& options) {
    const consistency_level wanted = node_barrier_level(options, "a write barrier");
    objects_.expect_no_open_change("node::write_barrier()");
    if (result<> allowed = impl_->expect_members(wanted); !allowed) {
        return reject_barrier(std::move(allowed));
    }
    return once_read(*impl_, options.timeout, [this, wanted](net::nanoseconds left) {
        return impl_->data().writes().write_barrier(mark(), wanted, left);
    });
}

net::task<result<acknowledgements>> node::read_barrier(const call_options& options) {
    const consistency_level wanted = node_barrier_level(options, "a read barrier");
    if (result<> allowed = impl_->expect_members(wanted); !allowed) {
        return reject_barrier(std::move(allowed));
    }
    return once_read(*impl_, options.timeout, [this, wanted](net::nanoseconds left) {
        return impl_->data().reads().read_barrier(wanted, left);
    });
}

causal_token node::token() {
    objects_.expect_no_open_change("node::token()");
    objects_.check_read();
    return impl_->data().token();
}

bool node::has_reached(const causal_token& token) const {
    return impl_->data().tokens().has_reached(token) && !objects_.is_unread();
}

net::task<result<>> node::reach(const causal_token& token, const call_options& options) {
    const net::nanoseconds timeout = detail::only_timeout(options, "reaching a token");
    return once_read(*impl_, timeout, [this, token](net::nanoseconds left) {
        return impl_->data().tokens().reach(token, left);
    });
}

net::task<result<>> node::until_durable() {
    return impl_->until_durable();
}

net::task<> node::throttle() {
    co_await impl_->data().throttle();
    // Keyspaces signal no event when their lag ends.
    const net::nanoseconds pause = std::chrono::milliseconds(1);
    while (admin_.is_throttled()) {
        co_await net::sleep_for(pause);
    }
}

node_status node::status(status_scope scope) const {
    return impl_->status(scope);
}

replication::rpc& node::rpc() noexcept {
    return impl_->calls();
}

} // namespace phoenix::replication
