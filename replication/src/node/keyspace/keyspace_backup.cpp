#include "node/keyspace/keyspace_backup.hpp"

#include <phoenix/net/background.hpp>
#include <phoenix/net/turn_budget.hpp>

#include "keyspace/rendezvous.hpp"

#include <functional>
#include <span>

namespace phoenix::replication::detail {

namespace {

/// A pass is lost if its copy crashes or moves. The next one uses another copy.
constexpr int backup_passes_max = 4;
/// A slow request is repeated at another replica, which does not have the pass. So one such answer means little.
constexpr int backup_misses_max = 3;
/// A repeated request begins passes that nobody ends, so they must expire soon. A caller that stalls begins anew.
constexpr net::nanoseconds backup_pause_max = 2 * backup_timeout;

} // namespace

void keyspace_backup::item_request::write(crdt::byte_writer& out) const {
    out.write_varint(caller);
    out.write_varint(shard);
    out.write_fixed64(pass);
    out.write_varint(item);
    crdt::write_value(out, source);
}

keyspace_backup::item_request keyspace_backup::item_request::read(crdt::byte_reader& in) {
    // The elements of a braced list are evaluated in order.
    return {node_id(in.read_varint()), static_cast<std::uint32_t>(in.read_varint(UINT32_MAX, "a shard")),
            in.read_fixed64(), in.read_varint(), crdt::read_value<crdt::replica_id>(in)};
}

keyspace_backup::keyspace_backup(net::loop& owner, node_id self, keyspace& space)
    : loop_(owner), self_(self), space_(space),
      operation_(raw_keyspace::of(space).define_raw("phoenix.backup " + space.options().name,
                                                    std::bind_front(&keyspace_backup::serve, this))) {}

net::task<result<>> keyspace_backup::save(std::uint32_t shard, causal_token& seen, backup_writer& out) {
    for (int passes = 1;; ++passes) {
        result<> saved = co_await try_to_save(shard, seen, out);
        if (saved.error != errc::interrupted || passes == backup_passes_max) {
            co_return saved;
        }
    }
}

net::task<result<>> keyspace_backup::try_to_save(std::uint32_t shard, causal_token& seen,
                                                 backup_writer& out) {
    const std::string& name = space_.options().name;
    const shard_id id{keyspace_id(name), shards(), shard};
    co_await out.begin_shard(name, id);
    item_request request{self_, shard, loop_.random()};
    // A request to a local copy may not suspend.
    net::background_slice slice(loop_.background());
    for (int misses = 0; misses < backup_misses_max;) {
        // Only the first request needs the token, since the copy stays the same.
        const raw_options extras{
            .token = request.item == 0 ? &seen : nullptr, .preferred = request.source.node, .shard = shard};
        net::task<result<operation_reply>> asking =
            raw_keyspace::of(space_).call_raw(operation_, operation_kind::query, {}, crdt::encode(request),
                                              consistency_level::local, backup_timeout, extras);
        const result<operation_reply> answer = co_await std::move(asking);
        const result<item_reply> reply = decode_reply<item_reply>(answer);
        if (!reply) {
            co_return result<>(reply);
        }
        const std::span<const std::byte> item = std::as_bytes(std::span(reply.value.second));
        if (item.empty()) {
            ++misses;
            continue;
        }
        co_await out.add(item);
        if (static_cast<backup_item>(item.front()) == backup_item::shard_end) {
            co_return result<>();
        }
        if (slice.spend(2 * net::background_slice::steps_for_bytes(item.size()))) {
            co_await net::next_turn();
        }
        request.source = reply.value.first;
        ++request.item;
        misses = 0;
    }
    co_return result<>::rejected(errc::interrupted, "its copies kept failing while they were saved");
}

operation_effect keyspace_backup::serve(const operation_call& input) {
    const auto request = crdt::decode<item_request>(input.argument);
    shard* const copy =
        request.shard < shards() ? raw_keyspace::of(space_).serving_copy(request.shard) : nullptr;
    if (copy == nullptr || &copy->objects() != &input.objects) {
        throw_error(errc::invalid_request, "expected a request for the shard that it was sent to");
    }
    const auto take_item = [&](served_pass& from) {
        const std::vector<std::byte> item = from.objects.next(*copy, loop_.now());
        from.last.assign(reinterpret_cast<const char*>(item.data()), item.size());
    };
    auto found = passes_.find(request.caller);
    if (request.item == 0 && (found == passes_.end() || found->second.number != request.pass)) {
        served_pass begun{request.pass, shard_export(*copy, request.caller, loop_.now(), backup_pause_max)};
        take_item(begun);
        found = passes_.insert_or_assign(request.caller, std::move(begun)).first;
    }
    item_reply reply{copy->self(), {}};
    // Several copies may have begun the pass, but the caller goes on with one of them.
    if (found != passes_.end() && found->second.number == request.pass &&
        (request.item == 0 || request.source == copy->self())) {
        served_pass& pass = found->second;
        if (request.item == pass.item + 1 && !pass.objects.is_done() &&
            pass.objects.is_valid(*copy, loop_.now())) {
            take_item(pass);
            ++pass.item;
        }
        reply.second = request.item == pass.item ? pass.last : "";
    }
    return {.value = crdt::encode(reply)};
}

} // namespace phoenix::replication::detail
