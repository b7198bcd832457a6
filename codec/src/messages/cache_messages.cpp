#include <phoenix/codec/detail/cache_messages.hpp>

#include "flat.hpp"

#include <cache_generated.h>

namespace phoenix::codec {

using namespace detail;

namespace {

[[nodiscard]] std::span<const std::byte> checked_cache_key(std::string_view where,
                                                           std::span<const std::byte> key) {
    require_at_most(where, cache_key_bytes_max, key.size());
    return key;
}

[[nodiscard]] std::string read_cache_key(std::string_view where,
                                         const flatbuffers::Vector<std::uint8_t>* flat) {
    return std::string(text(checked_cache_key(where, bytes(flat))));
}

} // namespace

frame encode(const cache_request& message, const limits& bounds) {
    const auto key = checked_cache_key("cache_request.key", std::as_bytes(std::span(message.key)));
    require_at_most("cache_request.value", bounds.frame_bytes_max, message.value.size());
    const std::uint64_t ttl = write_duration("cache_request.ttl_ns", message.ttl);
    const std::uint64_t wait = write_duration("cache_request.wait_ns", message.wait);
    message_builder out(cache_request::kind, bounds, key.size() + message.value.size());
    const auto flat_key = out.column(key);
    const auto flat_value = out.column(message.value);
    return out.finish(wire::CreateCacheRequest(out.flat(), static_cast<std::uint8_t>(message.action),
                                               flat_key, flat_value, message.version, ttl, wait));
}

cache_request cache_request::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::CacheRequest>(kind, payload, bounds);
    return {.action = read_enum("cache_request.action", flat.action(), cache_action::invalidate),
            .key = read_cache_key("cache_request.key", flat.key()),
            .value = owned(bytes(flat.value())),
            .version = flat.version(),
            .ttl = read_duration("cache_request.ttl_ns", flat.ttl_ns()),
            .wait = read_duration("cache_request.wait_ns", flat.wait_ns())};
}

frame encode(const cache_reply& message, const limits& bounds) {
    require_at_most("cache_reply.value", bounds.frame_bytes_max, message.value.size());
    const std::uint64_t ttl = write_duration("cache_reply.ttl_ns", message.ttl);
    const std::uint64_t lease = write_duration("cache_reply.lease_ns", message.lease);
    message_builder out(cache_reply::kind, bounds, message.value.size());
    return out.finish(wire::CreateCacheReply(out.flat(), static_cast<std::uint8_t>(message.outcome),
                                             message.version, out.column(message.value), ttl, lease));
}

cache_reply cache_reply::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::CacheReply>(kind, payload, bounds);
    return {.outcome = read_enum("cache_reply.outcome", flat.outcome(), cache_outcome::not_ready),
            .version = flat.version(),
            .value = owned(bytes(flat.value())),
            .ttl = read_duration("cache_reply.ttl_ns", flat.ttl_ns()),
            .lease = read_duration("cache_reply.lease_ns", flat.lease_ns())};
}

frame encode(const cache_revocation& message, const limits& bounds) {
    const auto key = checked_cache_key("cache_revocation.key", std::as_bytes(std::span(message.key)));
    message_builder out(cache_revocation::kind, bounds, key.size());
    return out.finish(
        wire::CreateCacheRevocation(out.flat(), message.lease, message.is_confirmation, out.column(key)));
}

cache_revocation cache_revocation::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::CacheRevocation>(kind, payload, bounds);
    return {flat.lease(), flat.is_confirmation(), read_cache_key("cache_revocation.key", flat.key())};
}

frame encode(const cache_promise& message, const limits& bounds) {
    const std::uint64_t duration = write_duration("cache_promise.duration_ns", message.duration);
    message_builder out(cache_promise::kind, bounds, 0);
    return out.finish(wire::CreateCachePromise(out.flat(), static_cast<std::uint8_t>(message.step),
                                               message.view, duration));
}

cache_promise cache_promise::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::CachePromise>(kind, payload, bounds);
    return {read_enum("cache_promise.step", flat.step(), promise_step::answer), flat.view(),
            read_duration("cache_promise.duration_ns", flat.duration_ns())};
}

} // namespace phoenix::codec
