#include "keyspace/request_actions.hpp"

#include <phoenix/net/error.hpp>

#include "keyspace/key_routing.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

namespace phoenix::replication::detail {

namespace {

/// The errors that a reply can name, by their numbers on the wire, from 1 on.
[[nodiscard]] std::array<std::error_code, 12> reply_causes() noexcept {
    return {errc::storage_full,     errc::unsupported_type,      errc::limit_exceeded,
            errc::provisional_time, errc::invalid_token,         net::errc::timed_out,
            errc::conflict,         errc::schema_mismatch,       errc::memory_full,
            errc::unavailable,      crdt::errc::unknown_members, crdt::errc::insufficient_rights};
}

[[noreturn]] void throw_undefined(const service_state& shared, std::string_view what) {
    throw_error(errc::unknown_type, fmt::format("node {} does not know {}: expected define() on every member",
                                                shared.self.node, what));
}

[[nodiscard]] operation_effect apply_deadline(const service_state& shared, const object_type& type,
                                              const operation_call& input) {
    const std::uint64_t time =
        input.lifetime ? input.objects.wall_time() + static_cast<std::uint64_t>(input.lifetime->count())
                       : crdt::decode<std::uint64_t>(input.argument);
    for (const deadline_setter setter : shared.deadline_setters) {
        if (const std::optional<bool> exists = setter(input, type, time)) {
            return {*exists, crdt::encode(*exists)};
        }
    }
    throw_undefined(shared, "any operation of this type");
}

} // namespace

const object_type& requested_type(const service_state& shared, std::uint64_t id) {
    const object_type* const type = shared.node.types.find(id);
    if (type == nullptr) {
        throw_error(
            errc::unknown_type,
            fmt::format("node {} does not know the type: expected it to be registered on every member",
                        shared.self.node));
    }
    return *type;
}

std::optional<codec::keyspace_reply> check_routing(const keyspace_options& space,
                                                   const codec::keyspace_request& request) {
    // An operation without a key may name any shard: see raw_options::shard.
    const std::string_view key =
        request.action != codec::keyspace_action::watch ? request.key : std::string_view();
    const bool is_prefix = key.empty() || request.action == codec::keyspace_action::list;
    if (const shard_range range = shards_of(space, key, is_prefix);
        request.shard >= range.first && request.shard < range.end) {
        return std::nullopt;
    }
    return codec::keyspace_reply{
        .status = codec::reply_status::refused,
        .error = "the key is in another shard: expected equal keyspace_options on all members"};
}

operation_effect run_operation(const service_state& shared, std::uint64_t id, const operation_call& input) {
    if (id == barrier_operation) {
        return {};
    }
    const auto found = shared.operations.find(id);
    if (found == shared.operations.end()) {
        throw_undefined(shared, "the operation");
    }
    return found->second(input);
}

std::chrono::microseconds clamp_lifetime(std::chrono::microseconds lifetime) noexcept {
    return std::chrono::microseconds(
        std::clamp<std::int64_t>(lifetime.count(), 0, codec::keyspace_request::lifetime_us_max));
}

const stored_object* find_current(const object_store& objects, const object_type& type,
                                  std::string_view key) {
    const stored_object* const found = objects.find_object(type, key);
    return found != nullptr && objects.wall_time() < found->deadline() ? found : nullptr;
}

operation_effect carry_out(const service_state& shared, object_store& objects, change_feed& changes,
                           shard_companion* companion, const codec::keyspace_request& request) {
    using action = codec::keyspace_action;
    operation_call input{objects, changes, request.key, request.argument, std::nullopt, companion};
    input.keeps_deadline = request.keeps_deadline;
    if (request.lifetime_us) {
        input.lifetime = std::chrono::microseconds(*request.lifetime_us);
    }
    if (request.action == action::operate || request.action == action::shrink ||
        request.action == action::query) {
        return run_operation(shared, request.target, input);
    }
    const object_type& type = requested_type(shared, request.target);
    if (request.action == action::expire) {
        return apply_deadline(shared, type, input);
    }
    crdt::byte_writer out;
    if (request.action == action::read) {
        if (const stored_object* const current = find_current(objects, type, request.key)) {
            object_store::write_state(*current, request.target, out);
        }
        return {.value = out.take()};
    }
    const stored_object* const found = objects.find_object(type, request.key);
    const std::uint64_t deadline = found != nullptr ? found->deadline() : 0;
    const bool is_current = objects.wall_time() < deadline;
    const bool has_content = found != nullptr && !found->is_removed();
    // As in object::remove(), an object that a provisional time hides must not reappear.
    if (request.action == action::remove && has_content && (is_current || objects.is_time_provisional())) {
        objects.remove(found->index());
        return {.has_own_delta = true};
    }
    if (request.action == action::deadline && has_content && is_current &&
        deadline != replication::detail::no_expiry) {
        crdt::encode(out, deadline);
    }
    return {.value = out.take()};
}

codec::keyspace_reply failure_reply(codec::reply_status status, std::error_code cause, std::string reason) {
    const auto causes = reply_causes();
    const auto found = std::ranges::find(causes, cause);
    return {.status = status,
            .error = std::move(reason),
            .cause = static_cast<std::uint8_t>(found != causes.end() ? found - causes.begin() + 1 : 0)};
}

codec::keyspace_reply refusal_of(const std::exception& thrown) {
    const auto* const known = dynamic_cast<const std::system_error*>(&thrown);
    const std::error_code cause = known != nullptr ? known->code() : std::error_code();
    const bool is_local = cause == errc::stopping || cause == errc::fenced;
    return failure_reply(is_local ? codec::reply_status::elsewhere : codec::reply_status::refused, cause,
                         thrown.what());
}

std::error_code cause_of(const codec::keyspace_reply& reply, errc fallback) noexcept {
    const auto causes = reply_causes();
    return reply.cause > 0 && reply.cause <= causes.size() ? causes[reply.cause - 1U]
                                                           : make_error_code(fallback);
}

void send_reply(const service_state& shared, call_id call, codec::keyspace_reply reply) {
    constexpr std::size_t error_bytes_max = 256;
    reply.error.resize(std::min(
        {reply.error.size(), error_bytes_max, std::size_t{shared.node.shard.delta.frames.text_bytes_max}}));
    shared.calls->reply(call, reply);
}

} // namespace phoenix::replication::detail
