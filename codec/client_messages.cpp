#include <phoenix/codec/client_messages.hpp>

#include <phoenix/codec/detail/flat.hpp>

#include <client_generated.h>

namespace phoenix::codec {

namespace {

[[nodiscard]] std::string read_client_key(std::span<const std::byte> key) {
    return std::string(std::string_view(reinterpret_cast<const char*>(key.data()), key.size()));
}

void check_client_objects(const client_objects& message, const limits& bounds) {
    detail::require_at_most("client_objects.types", bounds.entries_max, message.entries.size());
    detail::require_at_most("client_objects.remaining", bounds.object_bytes_max, message.remaining);
    if (message.entries.empty() && message.remaining != 0) {
        detail::refuse("client_objects.remaining", "0 in a frame without entries", message.remaining);
    }
    for (const copy_entry& entry : message.entries) {
        detail::require_at_most("client_objects.keys", bounds.key_bytes_max, entry.key.size());
    }
}

void check_client_write(const client_write& message, const limits& bounds) {
    detail::require_at_most("client_write.key", bounds.key_bytes_max, message.key.size());
    detail::require_at_most("client_write.operation", bounds.frame_bytes_max, message.operation.size());
    detail::require_at_most("client_write.lifetime_us", client_write::lifetime_us_max, message.lifetime_us);
}

} // namespace

frame encode(const client_subscribe& message, const limits& bounds) {
    detail::message_builder out(client_subscribe::kind, bounds, 0);
    return out.finish(wire::CreateClientSubscribe(out.flat(), message.whole_states));
}

template <>
client_subscribe decode<client_subscribe>(std::span<const std::byte> payload, const limits& bounds) {
    return {detail::verified<wire::ClientSubscribe>(client_subscribe::kind, payload, bounds).whole_states()};
}

frame encode(const client_objects& message, const limits& bounds) {
    check_client_objects(message, bounds);
    std::vector<std::uint8_t> actions;
    std::vector<std::uint64_t> types;
    std::vector<std::uint32_t> key_ends;
    std::vector<std::uint32_t> state_ends;
    std::string keys;
    std::vector<std::byte> states;
    for (const copy_entry& entry : message.entries) {
        actions.push_back(static_cast<std::uint8_t>(entry.action));
        types.push_back(entry.type);
        keys += entry.key;
        states.insert(states.end(), entry.state.begin(), entry.state.end());
        detail::require_at_most("client_objects.states", bounds.frame_bytes_max, keys.size() + states.size());
        key_ends.push_back(static_cast<std::uint32_t>(keys.size()));
        state_ends.push_back(static_cast<std::uint32_t>(states.size()));
    }
    detail::message_builder out(client_objects::kind, bounds,
                                types.size() * copy_entry::fixed_bytes + keys.size() + states.size());
    const auto flat_actions = out.column<std::uint8_t>(actions);
    const auto flat_types = out.column<std::uint64_t>(types);
    const auto flat_key_ends = out.column<std::uint32_t>(key_ends);
    const auto flat_keys = out.column(std::as_bytes(std::span(keys)));
    const auto flat_state_ends = out.column<std::uint32_t>(state_ends);
    const auto flat_states = out.column(std::as_bytes(std::span(states)));
    return out.finish(wire::CreateClientObjects(out.flat(), message.time_us, message.is_complete,
                                                flat_actions, flat_types, flat_key_ends, flat_keys,
                                                flat_state_ends, flat_states, message.remaining));
}

template <>
client_objects decode<client_objects>(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = detail::verified<wire::ClientObjects>(client_objects::kind, payload, bounds);
    const auto actions = detail::column("client_objects.actions", flat.actions());
    const auto types = detail::column("client_objects.types", flat.types());
    const auto key_ends = detail::column("client_objects.key_ends", flat.key_ends());
    const auto state_ends = detail::column("client_objects.state_ends", flat.state_ends());
    const auto keys = detail::bytes(flat.keys());
    const auto states = detail::bytes(flat.states());
    detail::require_rows("client_objects.actions", types.size(), actions.size());
    detail::require_rows("client_objects.key_ends", types.size(), key_ends.size());
    detail::require_rows("client_objects.state_ends", types.size(), state_ends.size());
    detail::require_ends("client_objects.key_ends", key_ends, keys.size());
    detail::require_ends("client_objects.state_ends", state_ends, states.size());
    client_objects message{flat.time_us(), flat.is_complete(), {}, flat.remaining()};
    for (std::size_t row = 0; row < types.size(); ++row) {
        const auto key = keys.first(key_ends[row]).subspan(row > 0 ? key_ends[row - 1] : 0);
        const auto state = states.first(state_ends[row]).subspan(row > 0 ? state_ends[row - 1] : 0);
        message.entries.push_back(
            {detail::read_enum("client_objects.actions", actions[row], copy_action::erase),
             types[row],
             read_client_key(key),
             {state.begin(), state.end()}});
    }
    check_client_objects(message, bounds);
    return message;
}

frame encode(const client_ack& message, const limits& bounds) {
    detail::message_builder out(client_ack::kind, bounds, 0);
    return out.finish(wire::CreateClientAck(out.flat(), message.frames));
}

template <>
client_ack decode<client_ack>(std::span<const std::byte> payload, const limits& bounds) {
    return {detail::verified<wire::ClientAck>(client_ack::kind, payload, bounds).frames()};
}

frame encode(const client_write& message, const limits& bounds) {
    check_client_write(message, bounds);
    detail::message_builder out(client_write::kind, bounds, message.key.size() + message.operation.size());
    const auto key = out.column(std::as_bytes(std::span(message.key)));
    const auto operation = out.column(std::span(message.operation));
    return out.finish(wire::CreateClientWrite(out.flat(), message.number, message.type, key,
                                              static_cast<std::uint8_t>(message.action), operation,
                                              message.lifetime_us, static_cast<std::uint8_t>(message.level),
                                              message.level_nodes, message.is_durable, message.timeout_ms));
}

template <>
client_write decode<client_write>(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = detail::verified<wire::ClientWrite>(client_write::kind, payload, bounds);
    const auto operation = detail::bytes(flat.operation());
    client_write message{.number = flat.number(),
                         .type = flat.type(),
                         .key = read_client_key(detail::bytes(flat.key())),
                         .action =
                             detail::read_enum("client_write.action", flat.action(), client_action::persist),
                         .operation = {operation.begin(), operation.end()},
                         .lifetime_us = flat.lifetime_us(),
                         .level = detail::read_enum("client_write.level", flat.level(), client_level::all),
                         .level_nodes = flat.level_nodes(),
                         .is_durable = flat.is_durable(),
                         .timeout_ms = flat.timeout_ms()};
    check_client_write(message, bounds);
    return message;
}

frame encode(const client_result& message, const limits& bounds) {
    detail::require_at_most("client_result.reason", client_result::reason_bytes_max, message.reason.size());
    detail::message_builder out(client_result::kind, bounds, message.reason.size());
    const auto reason = out.text(message.reason);
    return out.finish(wire::CreateClientResult(out.flat(), message.number,
                                               static_cast<std::uint8_t>(message.outcome), reason));
}

template <>
client_result decode<client_result>(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = detail::verified<wire::ClientResult>(client_result::kind, payload, bounds);
    const std::string_view reason = detail::text(flat.reason());
    detail::require_at_most("client_result.reason", client_result::reason_bytes_max, reason.size());
    return {flat.number(),
            detail::read_enum("client_result.outcome", flat.outcome(), client_outcome::unavailable),
            std::string(reason)};
}

} // namespace phoenix::codec
