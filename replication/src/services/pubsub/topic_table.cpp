#include "services/pubsub/topic_table.hpp"

#include <phoenix/replication/detail/scope_exit.hpp>

#include <cstring>

namespace phoenix::replication {

namespace {

[[nodiscard]] std::vector<std::byte> encode_subscribers(std::size_t count) {
    const auto narrow = static_cast<std::uint32_t>(count);
    const auto bytes = std::as_bytes(std::span(&narrow, 1));
    return {bytes.begin(), bytes.end()};
}

/// A malformed value counts as 0.
[[nodiscard]] std::size_t decode_subscribers(const entry_table::room_entries& entries) noexcept {
    // While a copy is being reset, it can still have an earlier entry.
    const std::vector<std::byte>& value = entries.rbegin()->second->value;
    std::uint32_t count = 0;
    if (value.size() == sizeof(count)) {
        std::memcpy(&count, value.data(), sizeof(count));
    }
    return count;
}

} // namespace

bool has_topics(const entry_table& owner) noexcept {
    const auto first = owner.rooms().lower_bound(presence_service::reserved_prefix);
    return first != owner.rooms().end() && first->first.starts_with(presence_service::reserved_prefix);
}

std::size_t count_subscribers(const entry_table& owner, std::string_view room) noexcept {
    const auto found = owner.rooms().find(room);
    return found != owner.rooms().end() ? decode_subscribers(found->second) : 0;
}

std::size_t count_receivers(const entry_table& owner, std::string_view room) noexcept {
    const std::string_view channel = room.substr(room_prefix(topic_kind::channel).size());
    std::size_t count = count_subscribers(owner, room);
    for_each_topic(owner, topic_kind::pattern, [&](std::string_view pattern, const auto& entries) {
        count += matches_glob(pattern, channel) ? decode_subscribers(entries) : 0;
    });
    return count;
}

/// Counts one subscription of a topic for as long as it exists.
class topic_table::member {
public:
    member(topic_table& table, topic_map& all, std::string_view name)
        : table_(table.weak_from_this()), all_(all), which_(all.try_emplace(std::string(name)).first) {
        ++which_->second.count;
    }

    member(const member&) = delete;
    member& operator=(const member&) = delete;

    ~member() {
        if (const std::shared_ptr<topic_table> table = table_.lock()) {
            table->remove_subscriber(all_, which_);
        }
    }

    [[nodiscard]] topic& joined() const noexcept { return which_->second; }

    subscription callback;

private:
    std::weak_ptr<topic_table> table_;
    topic_map& all_;
    topic_map::iterator which_;
};

subscription topic_table::subscribe(topic_kind kind, std::string_view name, pubsub::callback handler) {
    auto added = std::make_shared<member>(*this, kind == topic_kind::channel ? channels_ : patterns_, name);
    topic& joined = added->joined();
    added->callback = joined.subscribers.add(std::move(handler));
    if (joined.count == 1) {
        joined.entry =
            presence_->add_entry(std::string(room_prefix(kind)).append(name), encode_subscribers(1));
    } else {
        presence_->update(joined.entry, encode_subscribers(joined.count));
    }
    return subscription(std::move(added));
}

void topic_table::remove_subscriber(topic_map& all, topic_map::iterator which) noexcept {
    topic& left = which->second;
    if (--left.count == 0) {
        presence_->leave(std::exchange(left.entry, 0));
        if (&left != called_) {
            all.erase(which);
        }
        return;
    }
    try {
        presence_->update(left.entry, encode_subscribers(left.count));
    } catch (const std::exception&) { // NOLINT(bugprone-empty-catch)
        // The node is stopping, fenced or out of memory. The topic's next change corrects the number.
    }
}

topic_table::topic_map::iterator topic_table::call(topic_map& all, topic_map::iterator which,
                                                   const channel_message& message,
                                                   const subscriber_list::error_handler& failed) {
    called_ = &which->second;
    const scope_exit at_end([this] { called_ = nullptr; });
    which->second.subscribers.call(message, failed);
    return which->second.count == 0 ? all.erase(which) : std::next(which);
}

void topic_table::deliver(const channel_message& message, const subscriber_list::error_handler& failed) {
    if (const auto found = channels_.find(message.channel); found != channels_.end()) {
        call(channels_, found, message, failed);
    }
    for (auto each = patterns_.begin(); each != patterns_.end();) {
        each = matches_glob(each->first, message.channel) ? call(patterns_, each, message, failed)
                                                          : std::next(each);
    }
}

} // namespace phoenix::replication
