#include <phoenix/codec/detail/client_messages.hpp>

#include "flat.hpp"

#include <client_generated.h>

namespace phoenix::codec {

using namespace detail;

namespace {

void check_client_subscribe(const client_subscribe& message) {
    const bool has_keyspace = !message.keyspace.empty();
    require_at_most("client_subscribe.keyspace", client_subscribe::keyspace_bytes_max,
                    message.keyspace.size());
    require_at_most("client_subscribe.keys", has_keyspace ? client_subscribe::keys_max : 0,
                    message.keys.size());
    require_at_most("client_subscribe.prefixes", has_keyspace ? client_subscribe::prefixes_max : 0,
                    message.prefixes.size());
}

[[nodiscard]] lists_writer<std::byte> write_selection(const std::vector<std::string>& keys) {
    lists_writer<std::byte> all;
    for (const std::string& key : keys) {
        all.add_text(key);
    }
    return all;
}

[[nodiscard]] std::vector<std::string> read_selection(std::string_view where,
                                                      const flatbuffers::Vector<std::uint32_t>* ends,
                                                      std::span<const std::byte> values) {
    const std::size_t count = column(where, ends).size();
    require_at_most(where, client_subscribe::keys_max, count);
    const auto all = read_lists(where, count, ends, values);
    std::vector<std::string> keys;
    keys.reserve(count);
    for (std::size_t row = 0; row < count; ++row) {
        keys.emplace_back(text(all[row]));
    }
    return keys;
}

void check_client_objects(const client_objects& message, const limits& bounds) {
    require_at_most("client_objects.types", bounds.entries_max, message.entries.size());
    require_at_most("client_objects.remaining", parts_total_max, message.remaining);
    if (message.entries.empty() && message.remaining != 0) {
        refuse("client_objects.remaining", "0 in a frame without entries", message.remaining);
    }
    for (const copy_entry& entry : message.entries) {
        require_at_most("client_objects.keys", bounds.key_bytes_max, entry.key.size());
    }
}

void check_client_write(const client_write& message, const limits& bounds) {
    require_at_most("client_write.key", bounds.key_bytes_max, message.key.size());
    require_at_most("client_write.operation", bounds.frame_bytes_max, message.operation.size());
    require_at_most("client_write.lifetime_us", client_write::lifetime_us_max, message.lifetime_us);
}

} // namespace

frame encode(const client_subscribe& message, const limits& bounds) {
    check_client_subscribe(message);
    const auto keys = write_selection(message.keys);
    const auto prefixes = write_selection(message.prefixes);
    message_builder out(client_subscribe::kind, bounds, keys.values.size() + prefixes.values.size());
    const auto keyspace = out.column(std::as_bytes(std::span(message.keyspace)));
    const auto flat_key_ends = out.column(keys.ends);
    const auto flat_keys = out.column(keys.values);
    const auto flat_prefix_ends = out.column(prefixes.ends);
    const auto flat_prefixes = out.column(prefixes.values);
    return out.finish(wire::CreateClientSubscribe(out.flat(), message.whole_states, keyspace, flat_key_ends,
                                                  flat_keys, flat_prefix_ends, flat_prefixes));
}

client_subscribe client_subscribe::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::ClientSubscribe>(kind, payload, bounds);
    client_subscribe message{
        flat.whole_states(), std::string(text(bytes(flat.keyspace()))),
        read_selection("client_subscribe.key_ends", flat.key_ends(), bytes(flat.keys())),
        read_selection("client_subscribe.prefix_ends", flat.prefix_ends(), bytes(flat.prefixes()))};
    check_client_subscribe(message);
    return message;
}

frame encode(const client_objects& message, const limits& bounds) {
    check_client_objects(message, bounds);
    std::vector<std::uint8_t> actions;
    std::vector<std::uint64_t> types;
    lists_writer<std::byte> keys;
    lists_writer<std::byte> states;
    for (const copy_entry& entry : message.entries) {
        actions.push_back(static_cast<std::uint8_t>(entry.action));
        types.push_back(entry.type);
        keys.add_text(entry.key);
        states.add(entry.state);
        require_at_most("client_objects.states", bounds.frame_bytes_max,
                        keys.values.size() + states.values.size());
    }
    message_builder out(client_objects::kind, bounds,
                        types.size() * copy_entry::fixed_bytes + keys.values.size() + states.values.size());
    const auto flat_actions = out.column(actions);
    const auto flat_types = out.column(types);
    const auto flat_key_ends = out.column(keys.ends);
    const auto flat_keys = out.column(keys.values);
    const auto flat_state_ends = out.column(states.ends);
    const auto flat_states = out.column(states.values);
    return out.finish(wire::CreateClientObjects(out.flat(), message.time_us, message.is_complete,
                                                flat_actions, flat_types, flat_key_ends, flat_keys,
                                                flat_state_ends, flat_states, message.remaining));
}

client_objects client_objects::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::ClientObjects>(kind, payload, bounds);
    const auto actions = column("client_objects.actions", flat.actions());
    const auto types = column("client_objects.types", flat.types());
    require_rows("client_objects.actions", types.size(), actions.size());
    const auto keys =
        read_lists("client_objects.key_ends", types.size(), flat.key_ends(), bytes(flat.keys()));
    const auto states =
        read_lists("client_objects.state_ends", types.size(), flat.state_ends(), bytes(flat.states()));
    client_objects message{flat.time_us(), flat.is_complete(), {}, flat.remaining()};
    for (std::size_t row = 0; row < types.size(); ++row) {
        message.entries.push_back({read_enum("client_objects.actions", actions[row], copy_action::commit),
                                   types[row], std::string(text(keys[row])), owned(states[row])});
    }
    check_client_objects(message, bounds);
    return message;
}

frame encode(const client_ack& message, const limits& bounds) {
    message_builder out(client_ack::kind, bounds, 0);
    return out.finish(wire::CreateClientAck(out.flat(), message.frames));
}

client_ack client_ack::read(std::span<const std::byte> payload, const limits& bounds) {
    return {verified<wire::ClientAck>(kind, payload, bounds).frames()};
}

frame encode(const client_write& message, const limits& bounds) {
    check_client_write(message, bounds);
    message_builder out(client_write::kind, bounds, message.key.size() + message.operation.size());
    const auto key = out.column(std::as_bytes(std::span(message.key)));
    const auto operation = out.column(message.operation);
    return out.finish(wire::CreateClientWrite(out.flat(), message.number, message.type, key,
                                              static_cast<std::uint8_t>(message.action), operation,
                                              message.lifetime_us, static_cast<std::uint8_t>(message.level),
                                              message.level_nodes, message.is_durable, message.timeout_ms));
}

client_write client_write::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::ClientWrite>(kind, payload, bounds);
    client_write message{.number = flat.number(),
                         .type = flat.type(),
                         .key = std::string(text(bytes(flat.key()))),
                         .action = read_enum("client_write.action", flat.action(), client_action::persist),
                         .operation = owned(bytes(flat.operation())),
                         .lifetime_us = flat.lifetime_us(),
                         .level = read_enum("client_write.level", flat.level(), client_level::all),
                         .level_nodes = flat.level_nodes(),
                         .is_durable = flat.is_durable(),
                         .timeout_ms = flat.timeout_ms()};
    check_client_write(message, bounds);
    return message;
}

frame encode(const client_result& message, const limits& bounds) {
    require_at_most("client_result.reason", client_result::reason_bytes_max, message.reason.size());
    message_builder out(client_result::kind, bounds, message.reason.size());
    return out.finish(wire::CreateClientResult(
        out.flat(), message.number, static_cast<std::uint8_t>(message.outcome), out.text(message.reason)));
}

client_result client_result::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::ClientResult>(kind, payload, bounds);
    const std::string_view reason = text(flat.reason());
    require_at_most("client_result.reason", client_result::reason_bytes_max, reason.size());
    return {flat.number(), read_enum("client_result.outcome", flat.outcome(), client_outcome::too_large),
            std::string(reason)};
}

} // namespace phoenix::codec
