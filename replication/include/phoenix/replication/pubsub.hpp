// Publish and subscribe: messages for the present subscribers of a channel, on all nodes.
//
//   pubsub& channels = node.channels();
//   const subscription reading = channels.subscribe("news", [](const channel_message& got) { show(got.payload); });
//   co_await channels.until_subscribed();
//   other.channels().publish("news", "tea is ready");
//
// A message arrives at most once, in the order of its publishing node, and never before that node's earlier writes to
// ordinary objects. Nothing is stored or repeated: see docs/guides/messages.md. Use this class only on the loop's
// thread.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/events.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication {

/// The views are valid until the callback returns. Both may hold any bytes.
struct channel_message {
    std::string_view channel;
    std::string_view payload;
};

/// A subscription is for one channel, or for all channels whose names match a pattern (matches_glob).
enum class topic_kind : std::uint8_t { channel, pattern };

/// Matches a pattern as Redis does: `*`, `?`, `[a-z]`, `[^a]`, and a backslash to escape a character. The running time
/// is at most proportional to `pattern.size() * text.size()`.
[[nodiscard]] bool matches_glob(std::string_view pattern, std::string_view text) noexcept;

class pubsub {
public:
    using callback = std::function<void(const channel_message&)>;

    static constexpr std::size_t name_bytes_max = 4000;
    static constexpr std::size_t payload_bytes_max = 16UL * 1024 * 1024;

    virtual ~pubsub() = default;

    /// Queues a message, and returns the number of subscriptions for which it was queued, on all nodes. Throws
    /// errc::limit_exceeded if the name or the payload is too large.
    virtual std::size_t publish(std::string_view channel, std::string_view payload) = 0;

    /// Calls `handler` at the end of a turn for each message, until the subscription ends. The handler may use the
    /// node, and its exceptions are logged. The subscription may outlive the node. Throws errc::limit_exceeded for a
    /// long name, or beyond presence_options::own_bytes_max; errc::stopping and errc::fenced.
    virtual subscription subscribe(topic_kind kind, std::string_view name, callback handler) = 0;

    /// Like the function above, for one channel.
    subscription subscribe(std::string_view channel, callback handler) {
        return subscribe(topic_kind::channel, channel, std::move(handler));
    }

    /// Waits until the linked nodes know the present subscriptions, and this node has the writes that they had made
    /// until then. A node that does not answer in time (pubsub_options::wait_max) is not awaited again before it does.
    [[nodiscard]] virtual net::task<> until_subscribed() = 0;

    /// Returns the number of subscriptions with exactly this name, on all reachable nodes.
    [[nodiscard]] virtual std::size_t subscribers(topic_kind kind, std::string_view name) const = 0;
    /// Returns the names that have subscribers on a reachable node, ascending.
    [[nodiscard]] virtual std::vector<std::string> topics(topic_kind kind) const = 0;
};

} // namespace phoenix::replication
