// The subscriptions of this node, and those of other nodes as presence shows them.
//
// Each topic with subscribers is a presence entry of their node. Its room is a prefix and the topic's name, and its
// value is the number of subscriptions. So subscriptions end with their process.
// Not thread-safe.
#pragma once

#include <phoenix/replication/pubsub.hpp>

#include "base/callback_list.hpp"
#include "services/presence/presence_service.hpp"

#include <map>
#include <memory>
#include <string>

namespace phoenix::replication {

/// The beginning of the rooms of one kind of topic.
[[nodiscard]] constexpr std::string_view room_prefix(topic_kind kind) noexcept {
    return kind == topic_kind::channel ? "phoenix.channel/" : "phoenix.pattern/";
}

/// Calls `visit(name, entries)` for each topic of an owner, in ascending order.
template <class Visit>
void for_each_topic(const entry_table& owner, topic_kind kind, Visit visit) {
    const std::string_view prefix = room_prefix(kind);
    for (auto each = owner.rooms().lower_bound(prefix);
         each != owner.rooms().end() && each->first.starts_with(prefix); ++each) {
        visit(std::string_view(each->first).substr(prefix.size()), each->second);
    }
}

[[nodiscard]] bool has_topics(const entry_table& owner) noexcept;
/// Returns the number of an owner's subscriptions in one room.
[[nodiscard]] std::size_t count_subscribers(const entry_table& owner, std::string_view room) noexcept;
/// Like count_subscribers() for the room of a channel, but includes the patterns that match.
[[nodiscard]] std::size_t count_receivers(const entry_table& owner, std::string_view room) noexcept;

class topic_table : public std::enable_shared_from_this<topic_table> {
public:
    using subscriber_list = callback_list<channel_message>;

    explicit topic_table(std::shared_ptr<presence_service> presence) noexcept
        : presence_(std::move(presence)) {}

    /// Throws like presence_registry::join().
    subscription subscribe(topic_kind kind, std::string_view name, pubsub::callback handler);
    /// Calls the subscribers of the channel, and then those of each pattern that matches.
    void deliver(const channel_message& message, const subscriber_list::error_handler& failed);

private:
    struct topic {
        subscriber_list subscribers;
        std::size_t count = 0;
        /// The id of the presence entry, while `count` is above 0.
        std::uint64_t entry = 0;
    };

    using topic_map = std::map<std::string, topic, std::less<>>;
    class member;

    void remove_subscriber(topic_map& all, topic_map::iterator which) noexcept;
    /// Calls the subscribers of a topic, and returns the next topic.
    topic_map::iterator call(topic_map& all, topic_map::iterator which, const channel_message& message,
                             const subscriber_list::error_handler& failed);

    const std::shared_ptr<presence_service> presence_;
    /// Only `called_` can be without subscribers.
    topic_map channels_;
    topic_map patterns_;
    /// The topic whose subscribers are being called, or null.
    const topic* called_ = nullptr;
};

} // namespace phoenix::replication
