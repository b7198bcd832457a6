#include <phoenix/codec/cache_messages.hpp>

#include <phoenix/codec/detail/flat.hpp>

#include <cache_generated.h>

namespace phoenix::codec {

namespace {

[[nodiscard]] std::span<const std::byte> checked_cache_key(std::string_view where,
                                                           std::span<const std::byte> key) {
    detail::require_at_most(where, cache_key_bytes_max, key.size());
    return key;
}

[[nodiscard]] std::string read_cache_key(std::string_view where,
                                         const flatbuffers::Vector<std::uint8_t>* flat) {
    const auto key = checked_cache_key(where, detail::bytes(flat));
    return std::string(std::string_view(reinterpret_cast<const char*>(key.data()), key.size()));
}

} // namespace

frame encode(const cache_request& message, const limits& bounds) {
    const auto key = checked_cache_key("cache_request.key", std::as_bytes(std::span(message.key)));
    detail::require_at_most("cache_request.value", bounds.frame_bytes_max, message.value.size());
    const std::uint64_t ttl = detail::write_duration("cache_request.ttl_ns", message.ttl);
    const std::uint64_t wait = detail::write_duration("cache_request.wait_ns", message.wait);
    detail::message_builder out(cache_request::kind, bounds, key.size() + message.value.size());
    const auto flat_key = out.column(key);
    const auto flat_value = out.column(std::span(message.value));
    return out.finish(wire::CreateCacheRequest(out.flat(), static_cast<std::uint8_t>(message.action),
                                               flat_key, flat_value, message.version, ttl, wait));
}

template <>
cache_request decode<cache_request>(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = detail::verified<wire::CacheRequest>(cache_request::kind, payload, bounds);
    const auto value = detail::bytes(flat.value());
    return {.action = detail::read_enum("cache_request.action", flat.action(), cache_action::invalidate),
            .key = read_cache_key("cache_request.key", flat.key()),
            .value = {value.begin(), value.end()},
            .version = flat.version(),
            .ttl = detail::read_duration("cache_request.ttl_ns", flat.ttl_ns()),
            .wait = detail::read_duration("cache_request.wait_ns", flat.wait_ns())};
}

frame encode(const cache_reply& message, const limits& bounds) {
    detail::require_at_most("cache_reply.value", bounds.frame_bytes_max, message.value.size());
    const std::uint64_t ttl = detail::write_duration("cache_reply.ttl_ns", message.ttl);
    const std::uint64_t lease = detail::write_duration("cache_reply.lease_ns", message.lease);
    detail::message_builder out(cache_reply::kind, bounds, message.value.size());
    const auto flat_value = out.column(std::span(message.value));
    return out.finish(wire::CreateCacheReply(out.flat(), static_cast<std::uint8_t>(message.outcome),
                                             message.version, flat_value, ttl, lease));
}

template <>
cache_reply decode<cache_reply>(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = detail::verified<wire::CacheReply>(cache_reply::kind, payload, bounds);
    const auto value = detail::bytes(flat.value());
    return {.outcome = detail::read_enum("cache_reply.outcome", flat.outcome(), cache_outcome::not_ready),
            .version = flat.version(),
            .value = {value.begin(), value.end()},
            .ttl = detail::read_duration("cache_reply.ttl_ns", flat.ttl_ns()),
            .lease = detail::read_duration("cache_reply.lease_ns", flat.lease_ns())};
}

frame encode(const cache_revocation& message, const limits& bounds) {
    const auto key = checked_cache_key("cache_revocation.key", std::as_bytes(std::span(message.key)));
    detail::message_builder out(cache_revocation::kind, bounds, key.size());
    const auto flat_key = out.column(key);
    return out.finish(
        wire::CreateCacheRevocation(out.flat(), message.lease, message.is_confirmation, flat_key));
}

template <>
cache_revocation decode<cache_revocation>(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = detail::verified<wire::CacheRevocation>(cache_revocation::kind, payload, bounds);
    return {flat.lease(), flat.is_confirmation(), read_cache_key("cache_revocation.key", flat.key())};
}

frame encode(const cache_promise& message, const limits& bounds) {
    const std::uint64_t duration = detail::write_duration("cache_promise.duration_ns", message.duration);
    detail::message_builder out(cache_promise::kind, bounds, 0);
    return out.finish(wire::CreateCachePromise(out.flat(), static_cast<std::uint8_t>(message.step),
                                               message.view, duration));
}

template <>
cache_promise decode<cache_promise>(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = detail::verified<wire::CachePromise>(cache_promise::kind, payload, bounds);
    return {detail::read_enum("cache_promise.step", flat.step(), promise_step::answer), flat.view(),
            detail::read_duration("cache_promise.duration_ns", flat.duration_ns())};
}

} // namespace phoenix::codec
