// PHOENIX.PRESENCE: entries that live as long as a client's connection, or as long as this peer.
#include <resp/commands/command.hpp>

#include <fmt/format.h>

#include <utility>
#include <vector>

namespace resp {

namespace {

/// Returns the entries of the connection, or those of the peer if the request ends with NODE at position `last`.
[[nodiscard]] presence_entries& presence_scope(call& c, std::size_t last) {
    if (c.count() == last) {
        return c.client.presence;
    }
    if (!c.is(last, "NODE")) {
        refuse(fmt::format("ERR expected NODE or no further argument, found '{}'", c[last]));
    }
    return c.owner.presence();
}

void join_room(call& c, const std::shared_ptr<replication::presence_registry>& rooms) {
    presence_entries& held = presence_scope(c, 5);
    const named_value value(c[3], c[4]);
    presence_entries::key_type key(c[2], c[3]);
    const auto found = held.find(key);
    const bool is_new = found == held.end();
    if (is_new) {
        auto entry = replication::presence<named_value>(rooms, key.first).join(value);
        held.emplace(std::move(key), std::move(entry));
    } else {
        found->second.update(value);
    }
    c.reply.integer(is_new ? 1 : 0);
}

steps list_room(call c, std::vector<replication::encoded_entry> entries) {
    c.reply.array(entries.size());
    for (std::size_t at = 0; at < entries.size(); ++at) {
        if (at > 0 && at % elements_a_step == 0) {
            co_await steps::pause();
        }
        c.reply.array(3);
        if (const auto entry = replication::presence_entry<named_value>::decode(entries[at])) {
            c.reply.bulk(entry->value.first);
            c.reply.bulk(entry->value.second);
        } else {
            // Another program uses the room with a type of its own.
            c.reply.null();
            c.reply.null();
        }
        c.reply.integer(static_cast<std::int64_t>(entries[at].owner.node));
    }
}

} // namespace

void run_phoenix_presence(call& c) {
    const std::shared_ptr<replication::presence_registry> rooms = c.owner.peers().rooms();
    if (rooms == nullptr) {
        refuse("ERR this server has no presence");
    }
    const std::size_t count = c.count();
    if (c.is(1, "JOIN") && (count == 5 || count == 6)) {
        join_room(c, rooms);
    } else if (c.is(1, "LEAVE") && (count == 4 || count == 5)) {
        const presence_entries::key_type key(c[2], c[3]);
        c.reply.integer(static_cast<std::int64_t>(presence_scope(c, 4).erase(key)));
    } else if (c.is(1, "LIST") && count == 3) {
        c.begin(list_room(c, rooms->entries(c[2])));
    } else if (c.is(1, "COUNT") && count == 3) {
        c.reply.integer(static_cast<std::int64_t>(rooms->size(c[2])));
    } else {
        refuse("ERR expected JOIN room name value [NODE], LEAVE room name [NODE], LIST room or COUNT room");
    }
}

} // namespace resp
