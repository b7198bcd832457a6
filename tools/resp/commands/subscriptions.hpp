// The subscriptions of one client, and the messages that have arrived for it.
#pragma once

#include <phoenix/replication/events.hpp>

#include <resp/protocol/protocol.hpp>

#include <array>
#include <cstdint>
#include <map>
#include <string>

namespace resp {

/// The families of SUBSCRIBE, PSUBSCRIBE and SSUBSCRIBE.
enum class subscription_kind : std::uint8_t { channel, pattern, shard };

struct client_subscriptions {
    using by_name = std::map<std::string, phoenix::replication::subscription, std::less<>>;

    [[nodiscard]] by_name& of(subscription_kind kind) noexcept { return all[static_cast<std::size_t>(kind)]; }

    [[nodiscard]] bool empty() const noexcept { return all[0].empty() && all[1].empty() && all[2].empty(); }

    std::array<by_name, 3> all;
    /// The connection sends these between two replies.
    reply_writer messages;
    /// True if the replies must wait until the other peers know a new subscription.
    bool is_unconfirmed = false;
};

} // namespace resp
