// The effects of requests on a shard's objects, and the errors that replies can name.
#pragma once

#include "keyspace/service_state.hpp"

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
