#include <resp/commands/pubsub_commands.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <set>

namespace resp {

namespace {

using replication::topic_kind;

/// Shard channels have names of their own. They are the node's channels with this prefix.
constexpr std::string_view shard_channel_prefix = "__shard__:";
/// By subscription_kind.
constexpr std::array<std::string_view, 3> message_words{"message", "pmessage", "smessage"};

[[nodiscard]] replication::pubsub& channels_of(executor& run) {
    replication::pubsub* const found = run.peers().channels();
    if (found == nullptr) {
        refuse("ERR this server has no channels");
    }
    return *found;
}

/// `plain` is the name of the command's relative for ordinary channels.
[[nodiscard]] subscription_kind family_of(std::string_view name, std::string_view plain) noexcept {
    return name.size() <= plain.size()     ? subscription_kind::channel
           : to_lower(name.front()) == 'p' ? subscription_kind::pattern
                                           : subscription_kind::shard;
}

[[nodiscard]] std::string_view unreserved(std::string_view channel) {
    if (channel.starts_with(shard_channel_prefix)) {
        refuse(fmt::format("ERR expected a channel that does not begin with {}", shard_channel_prefix));
    }
    return channel;
}

[[nodiscard]] std::string topic_of(subscription_kind kind, std::string_view name) {
    return kind == subscription_kind::shard ? std::string(shard_channel_prefix).append(name)
                                            : std::string(unreserved(name));
}

void queue_message(client_state& client, subscription_kind kind, std::string_view name,
                   const replication::channel_message& message) {
    const bool is_pattern = kind == subscription_kind::pattern;
    if (is_pattern && message.channel.starts_with(shard_channel_prefix)) {
        return;
    }
    reply_writer& out = client.subscriptions->messages;
    const std::size_t before = out.size();
    try {
        out.set_protocol(client.protocol);
        out.push(is_pattern ? 4 : 3);
        out.bulk(message_words[static_cast<std::size_t>(kind)]);
        out.bulk(name);
        if (is_pattern) {
            out.bulk(message.channel);
        }
        out.bulk(message.payload);
    } catch (...) {
        out.cut_back(before);
        throw;
    }
    if (client.on_message) {
        client.on_message();
    }
}

[[nodiscard]] client_subscriptions& subscriptions_of(client_state& client) {
    if (client.subscriptions == nullptr) {
        client.subscriptions = std::make_unique<client_subscriptions>();
    }
    return *client.subscriptions;
}

void reply_subscription(call& c, subscription_kind kind, std::optional<std::string_view> name) {
    using enum subscription_kind;
    client_subscriptions& all = *c.client.subscriptions;
    c.reply.push(3);
    c.reply.bulk(c.client.last->name);
    name ? c.reply.bulk(*name) : c.reply.null();
    c.reply.integer(kind == shard ? std::ssize(all.of(shard))
                                  : std::ssize(all.of(channel)) + std::ssize(all.of(pattern)));
}

void list_channels(call& c, bool are_shard_channels) {
    if (c.count() > 3) {
        refuse(fmt::format("ERR unknown subcommand or wrong number of arguments for '{}'. Try PUBSUB HELP.",
                           c[1]));
    }
    const std::vector<std::string> all = channels_of(c.owner).topics(topic_kind::channel);
    std::vector<std::string_view> found;
    for (std::string_view each : all) {
        if (each.starts_with(shard_channel_prefix) == are_shard_channels) {
            each.remove_prefix(are_shard_channels ? shard_channel_prefix.size() : 0);
            if (c.count() == 2 || matches_glob(c[2], each)) {
                found.push_back(each);
            }
        }
    }
    c.reply.array(found.size());
    c.reply.bulks(found);
}

void count_subscriptions(call& c, subscription_kind kind) {
    c.reply.array(2 * (c.count() - 2));
    for (const std::string_view each : c.arguments.subspan(2)) {
        const std::size_t count = channels_of(c.owner).subscribers(topic_kind::channel, topic_of(kind, each));
        c.reply.key(each).integer(static_cast<std::int64_t>(count));
    }
}

} // namespace

std::size_t publish_message(executor& run, std::span<const std::string_view> request) {
    replication::pubsub& channels = channels_of(run);
    if (family_of(request[0], "publish") == subscription_kind::channel) {
        return channels.publish(unreserved(request[1]), request[2]);
    }
    // Patterns do not receive these messages.
    const std::string topic = topic_of(subscription_kind::shard, request[1]);
    return std::min(channels.publish(topic, request[2]), channels.subscribers(topic_kind::channel, topic));
}

void run_publish(call& c) {
    c.reply.integer(static_cast<std::int64_t>(publish_message(c.owner, c.arguments)));
}

void run_subscribe(call& c) {
    const subscription_kind kind = family_of(c[0], "subscribe");
    client_subscriptions::by_name& held = subscriptions_of(c.client).of(kind);
    // If one name is refused, the client gets none.
    client_subscriptions::by_name added;
    for (const std::string_view name : c.arguments.subspan(1)) {
        if (!held.contains(name)) {
            const auto handler = [client = &c.client, kind, own = std::string(name)](const auto& message) {
                queue_message(*client, kind, own, message);
            };
            added.emplace(name, channels_of(c.owner).subscribe(kind == subscription_kind::pattern
                                                                   ? topic_kind::pattern
                                                                   : topic_kind::channel,
                                                               topic_of(kind, name), handler));
        }
    }
    for (const std::string_view name : c.arguments.subspan(1)) {
        held.insert(added.extract(std::string(name)));
        reply_subscription(c, kind, name);
    }
    c.client.subscriptions->is_unconfirmed = true;
}

void run_unsubscribe(call& c) {
    const subscription_kind kind = family_of(c[0], "unsubscribe");
    client_subscriptions::by_name& held = subscriptions_of(c.client).of(kind);
    if (c.count() == 1 && held.empty()) {
        reply_subscription(c, kind, std::nullopt);
    }
    while (c.count() == 1 && !held.empty()) {
        const auto ended = held.extract(held.begin());
        reply_subscription(c, kind, ended.key());
    }
    for (const std::string_view name : c.arguments.subspan(1)) {
        held.erase(std::string(name));
        reply_subscription(c, kind, name);
    }
}

void run_pubsub(call& c) {
    check_subcommand(c);
    if (c.is(1, "CHANNELS") || c.is(1, "SHARDCHANNELS")) {
        list_channels(c, c.is(1, "SHARDCHANNELS"));
    } else if (c.is(1, "NUMSUB") || c.is(1, "SHARDNUMSUB")) {
        count_subscriptions(c, c.is(1, "NUMSUB") ? subscription_kind::channel : subscription_kind::shard);
    } else if (c.is(1, "NUMPAT")) {
        c.reply.integer(std::ssize(channels_of(c.owner).topics(topic_kind::pattern)));
    } else {
        constexpr auto help = std::to_array<std::string_view>({
            "PUBSUB <subcommand> [<arg> ...]. The replies cover all peers. Subcommands are:",
            "CHANNELS|SHARDCHANNELS [<pattern>]",
            "    Lists the channels that have a subscriber.",
            "NUMSUB|SHARDNUMSUB [<channel> ...]",
            "    Counts the subscribers of each channel.",
            "NUMPAT",
            "    Counts the distinct patterns.",
            "HELP",
            "    Returns this text.",
        });
        reply_lines(c.reply, help);
    }
}

void expect_subscriber_command(const command& what) {
    if (!what.name.ends_with("subscribe") && what.name != "ping" && what.name != "quit" &&
        what.name != "reset") {
        refuse(fmt::format("ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / "
                           "RESET are allowed in this context",
                           what.name));
    }
}

std::string describe_subscriptions(const executor& run) {
    std::array<std::set<std::string_view>, 3> names;
    std::size_t clients = 0;
    for (const auto& [id, client] : run.clients()) {
        if (!client->has_subscriptions()) {
            continue;
        }
        ++clients;
        for (std::size_t kind = 0; kind < names.size(); ++kind) {
            for (const auto& each : client->subscriptions->all[kind]) {
                names[kind].insert(each.first);
            }
        }
    }
    return fmt::format(
        "pubsub_clients:{}\r\npubsub_channels:{}\r\npubsub_patterns:{}\r\npubsubshard_channels:{}\r\n",
        clients, names[0].size(), names[1].size(), names[2].size());
}

} // namespace resp
