#include <phoenix/replication/keyspace/keyspace.hpp>

#include <phoenix/replication/core/identity.hpp>
#include <phoenix/replication/keyspace/detail/request_client.hpp>
#include <phoenix/replication/keyspace/detail/space_machine.hpp>
#include <phoenix/replication/keyspace/rendezvous.hpp>

#include <fmt/format.h>

#include <algorithm>

namespace phoenix::replication::placement {

namespace {

/// Returns the number of replicas that must acknowledge a request. It is 0 if the node that carries it out is enough.
[[nodiscard]] std::uint32_t copies_for(consistency_level wanted, const space_options& space) {
    const std::string expected = "using keyspace '" + space.name + "': expected a level ";
    if (wanted.is_met_by(true, 0, space.factor) && !wanted.is_met_by(false, space.factor, space.factor)) {
        return wanted.is_durable() ? 1 : 0;
    }
    for (std::uint32_t copies = 1; copies <= space.factor; ++copies) {
        if (wanted.is_met_by(true, copies - 1, space.factor)) {
            return copies;
        }
    }
    throw_error(errc::invalid_options,
                fmt::format("{}that {} nodes can meet (space_options::factor)", expected, space.factor));
}

result<acknowledgements> result_in(const codec::placement_reply& reply, std::uint32_t copies, node_id self) {
    switch (reply.status) {
    case codec::reply_status::elsewhere:
        return result<>::rejected(errc::unavailable, reply.error);
    case codec::reply_status::refused:
        return result<>::rejected(errc::invalid_request, reply.error);
    case codec::reply_status::full:
        return result<>::rejected(errc::memory_full, reply.error);
    case codec::reply_status::failed:
        return result<>::unknown(errc::interrupted, reply.error);
    case codec::reply_status::done:
        break;
    }
    const auto own = static_cast<std::size_t>(std::ranges::count(reply.nodes, self));
    return consistency_level::nodes(copies).check(
        {from_wire(reply.nodes), from_wire(reply.missing), reply.nodes.size() - own});
}

[[nodiscard]] net::task<result<acknowledgements>>
submit_write(detail::space_machine& space, detail::request_client& client, codec::placement_request& request,
             consistency_level wanted, net::nanoseconds timeout) {
    request.copies = copies_for(wanted, space.options());
    request.is_durable = wanted.is_durable();
    const codec::placement_reply reply = co_await client.call(space, request, timeout);
    result<acknowledgements> written = result_in(reply, request.copies, space.shared().self.node);
    space_counters& counted = space.counters();
    ++(written.outcome == outcome::rejected  ? counted.writes_rejected
       : written.outcome == outcome::unknown ? counted.writes_unknown
                                             : counted.writes_applied);
    co_return written;
}

} // namespace

net::task<result<acknowledgements>> keyspace::operate(std::uint64_t id, bool may_add_data, std::string key,
                                                      bytes argument, consistency_level wanted,
                                                      net::nanoseconds timeout) {
    codec::placement_request request{.action = may_add_data ? codec::placement_action::operate
                                                            : codec::placement_action::shrink,
                                     .target = id,
                                     .key = std::move(key),
                                     .argument = std::move(argument)};
    co_return co_await submit_write(space_, client_, request, wanted, timeout);
}

net::task<result<acknowledgements>> keyspace::remove_object(const object_type& type, std::string key,
                                                            consistency_level wanted,
                                                            net::nanoseconds timeout) {
    codec::placement_request request{.action = codec::placement_action::remove,
                                     .target = space_.shared().common_version(type),
                                     .key = std::move(key)};
    co_return co_await submit_write(space_, client_, request, wanted, timeout);
}

net::task<result<keyspace::bytes>> keyspace::read_object(const object_type& type, std::string key,
                                                         consistency_level wanted, net::nanoseconds timeout) {
    codec::placement_request request{.action = codec::placement_action::read,
                                     .target = space_.shared().common_version(type),
                                     .key = std::move(key)};
    if (wanted.is_durable()) {
        throw_error(errc::invalid_options,
                    "reading: expected a level without durable(), which is for writes");
    }
    request.copies = copies_for(wanted, options());
    codec::placement_reply reply = co_await client_.call(space_, request, timeout);
    const result<acknowledgements> fresh = result_in(reply, request.copies, space_.shared().self.node);
    ++(fresh ? space_.counters().reads_answered : space_.counters().reads_failed);
    if (!fresh) {
        co_return result<>::rejected(fresh.error, fresh.reason);
    }
    const bool is_previous = request.target != type.id() && !reply.state.empty();
    co_return result<bytes>::ok(is_previous ? type.conversion()->from_previous(reply.state)
                                            : std::move(reply.state));
}

const type_registry& keyspace::types() const {
    space_.expect_node();
    return space_.shared().node.types;
}

const object_store* keyspace::find_store(std::uint32_t shard) const {
    detail::shard_copy* const copy = space_.shard(shard).copy();
    return copy != nullptr ? &copy->data().objects() : nullptr;
}

const space_options& keyspace::options() const noexcept {
    return space_.options();
}

std::uint32_t keyspace::shard_of(std::string_view key) const noexcept {
    return placement::shard_of(key, options().shards);
}

void keyspace::repair_now() {
    space_.repair_now(0);
}

space_status keyspace::status() const {
    return space_.status();
}

shard_status keyspace::status(std::uint32_t shard) const {
    return space_.shard(shard).status();
}

std::uint64_t keyspace::add_operation(const std::string& name, operation_body body) {
    const std::uint64_t id = crdt::bytes_hash(name);
    if (!operations_.try_emplace(id, std::move(body)).second) {
        throw_error(errc::invalid_options, "defining operation '" + name + "': expected an unused name");
    }
    return id;
}

} // namespace phoenix::replication::placement
