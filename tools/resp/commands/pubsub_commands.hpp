// PUBLISH, SUBSCRIBE and their relatives, on the channels of the node (replication/pubsub.hpp).
#pragma once

#include <resp/commands/command.hpp>

namespace resp {

/// Each of these three also handles the commands whose names have a further P or S in front.
void run_publish(call& c);
void run_subscribe(call& c);
void run_unsubscribe(call& c);
void run_pubsub(call& c);

/// Runs a PUBLISH or SPUBLISH request, and returns the number of receivers. Throws command_error and std::system_error.
std::size_t publish_message(executor& run, std::span<const std::string_view> request);

/// Throws command_error unless a client with subscriptions may use the command in version 2 of the protocol.
void expect_subscriber_command(const command& what);

/// Returns the lines of INFO about the subscriptions of this peer's clients.
[[nodiscard]] std::string describe_subscriptions(const executor& run);

} // namespace resp
