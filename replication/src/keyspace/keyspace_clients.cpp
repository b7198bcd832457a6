#include "keyspace/keyspace_clients.hpp"

#include <phoenix/replication/detail/identity.hpp>

#include "keyspace/key_routing.hpp"
#include "keyspace/watch_client.hpp"

#include <utility>

namespace phoenix::replication::detail {

void keyspace_clients::accept(const object_type& type, write_body body, write_check check) {
    if (!writers_.contains(type.id())) {
        const auto operation =
            [body, bounds = space_.shared_.node.shard.delta.frames](const operation_call& input) {
                codec::client_write message = codec::client_write::read(input.argument, bounds);
                message.key = input.key;
                body(input, message);
                return operation_effect();
            };
        const std::string name = "phoenix.client/" + space_.options().name + "/" + type.name();
        writers_.emplace(type.id(), writer{raw_keyspace::of(space_).define_raw(name, operation)});
    }
    writers_.at(type.id()).check = std::move(check);
}

object_store& keyspace_clients::objects() {
    return space_.watches_.objects();
}

subscription keyspace_clients::follow(const copy_topic& topic, std::function<void()> on_loaded) {
    return space_.watches_.keep({.type = space_.types().find(topic.type),
                                 .key = topic.key,
                                 .is_prefix = topic.is_prefix,
                                 .on_loaded = std::move(on_loaded)});
}

std::size_t keyspace_clients::shards_in(const copy_topic& topic) const {
    const shard_range shards = shards_of(space_.options(), topic.key, topic.is_prefix);
    return shards.end - shards.first;
}

net::task<result<>> keyspace_clients::write(codec::client_write message, consistency_level wanted,
                                            net::nanoseconds timeout, bool is_followed) {
    const object_type& type = *space_.types().find(message.type);
    const auto found = writers_.find(type.id());
    if (found == writers_.end()) {
        throw_error(errc::invalid_request,
                    "clients can only read the type " + quote_key(type.name()) +
                        " in this keyspace: call accept_client_writes() on all members");
    }
    if (found->second.check) {
        found->second.check(message);
    }
    const shard_settings& node = space_.shared_.node;
    const net::monotonic_time deadline = net::later(node.loop->now(), timeout);
    const std::string key = std::exchange(message.key, std::string());
    keyspace::bytes argument = codec::encode(message, node.shard.delta.frames);
    causal_token token;
    const raw_options extras{.token = is_followed ? &token : nullptr};
    // The operation itself refuses to add data while the memory is full.
    const auto written = co_await raw_keyspace::of(space_).call_raw(
        found->second.operation, operation_kind::shrink, key, std::move(argument), wanted, timeout, extras);
    if (is_followed && (written || written.outcome == outcome::unconfirmed)) {
        const std::uint32_t shard = space_.shard_of(key);
        const causal_token part = token.part(raw_keyspace::of(space_).token_part(shard));
        const bool has_arrived = co_await space_.watches_.reach(shard, part, deadline);
        if (written && !has_arrived) {
            co_return result<>::unconfirmed(errc::level_not_met,
                                            "the write has not reached the client's copy in time");
        }
    }
    co_return written;
}

} // namespace phoenix::replication::detail
