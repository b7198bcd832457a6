// The effects of requests on a shard's objects, and the errors that replies can name.
#pragma once

#include "keyspace/service_state.hpp"

#include <chrono>
#include <exception>
#include <optional>
#include <string>
#include <system_error>

namespace phoenix::replication::detail {

/// The id of the operation without an effect, which all keyspaces have.
inline constexpr std::uint64_t barrier_operation = 1;

/// Returns the type with this id. Throws errc::unknown_type.
[[nodiscard]] const object_type& requested_type(const service_state& shared, std::uint64_t id);

/// Returns a refusal unless the request's key belongs to its shard.
[[nodiscard]] std::optional<codec::keyspace_reply> check_routing(const keyspace_options& space,
                                                                 const codec::keyspace_request& request);

/// Returns the nearest lifetime that a request can have.
[[nodiscard]] std::chrono::microseconds clamp_lifetime(std::chrono::microseconds lifetime) noexcept;

/// Returns null if the object is absent or has expired.
[[nodiscard]] const stored_object* find_current(const object_store& objects, const object_type& type,
                                                std::string_view key);

/// Calls the operation with this id, and passes on its exceptions. Throws errc::unknown_type if there is none.
[[nodiscard]] operation_effect run_operation(const service_state& shared, std::uint64_t id,
                                             const operation_call& input);

/// Carries out a write or a read of one key. Passes on the exceptions of the store and of the operation.
[[nodiscard]] operation_effect carry_out(const service_state& shared, object_store& objects,
                                         change_feed& changes, shard_companion* companion,
                                         const codec::keyspace_request& request);

[[nodiscard]] codec::keyspace_reply failure_reply(codec::reply_status status, std::error_code cause,
                                                  std::string reason);

/// Returns the reply to a request that has thrown before any change.
[[nodiscard]] codec::keyspace_reply refusal_of(const std::exception& thrown);

/// Returns the error that a reply names, or else `fallback`.
[[nodiscard]] std::error_code cause_of(const codec::keyspace_reply& reply, errc fallback) noexcept;

/// Shortens the text of the error to the limits, and answers a call.
void send_reply(const service_state& shared, call_id call, codec::keyspace_reply reply);

} // namespace phoenix::replication::detail
