#include "agents/fields/raft_fields.hpp"

#include "base/number_max.hpp"

#include <algorithm>
#include <tuple>
#include <variant>

namespace phoenix::replication::agents::detail {

namespace {

enum class field_command : std::uint8_t { write = 1, expire = 2, times = 3 };

/// An upper bound for the size of a write command without its key and its state.
constexpr std::size_t write_overhead = 120;

void write_blob(crdt::byte_writer& out, std::span<const std::byte> bytes) {
    out.write_varint(bytes.size());
    out.write_raw(bytes);
}

[[nodiscard]] std::span<const std::byte> read_blob(crdt::byte_reader& in) {
    return in.read_raw(in.read_count(1, "bytes of a state"));
}

[[nodiscard]] std::uint64_t microseconds_of(std::chrono::microseconds time) noexcept {
    return static_cast<std::uint64_t>(time.count());
}

void end_turn(raft_field& field, std::chrono::microseconds now) {
    field.turns.erase(field.turns.begin());
    field.turn_ends = microseconds_of(now + raft_fields::turn_length);
}

void queue_for_turn(raft_field& field, node_id node, std::chrono::microseconds now) {
    if (field.turns.empty()) {
        field.turn_ends = microseconds_of(now + raft_fields::turn_length);
    }
    if (std::ranges::find(field.turns, node) == field.turns.end()) {
        field.turns.push_back(node);
    }
}

using any_field_command = std::variant<write_command, expire_command, times_command>;

[[nodiscard]] any_field_command read_field_command(crdt::byte_reader& in) {
    const auto kind = crdt::read_value<field_command>(in);
    const std::string_view key = in.read_string();
    // The elements of a braced list are evaluated in order.
    switch (kind) {
    case field_command::write:
        return write_command{key,
                             node_id(in.read_varint()),
                             in.read_varint(),
                             in.read_varint(number_max, "a TTL"),
                             in.read_fixed64(),
                             read_blob(in),
                             crdt::timestamp::read(in),
                             in.read_varint(number_max, "a duration"),
                             in.read_varint(number_max, "a writer"),
                             in.read_varint()};
    case field_command::expire:
        return expire_command{key, in.read_varint(number_max, "a TTL")};
    case field_command::times:
        return times_command{key, write_times::read(in)};
    }
    in.fail("a write, a deadline or times of field " + std::string(key));
}

/// The result points into `data`. Throws crdt::decode_error.
[[nodiscard]] any_field_command decode_field_command(std::span<const std::byte> data) {
    crdt::byte_reader in(data);
    any_field_command command = read_field_command(in);
    if (const auto* const write = std::get_if<write_command>(&command);
        write != nullptr && write->stamp.wall_us > number_max) {
        in.fail("a timestamp of at most 2^62 for field " + std::string(write->key));
    }
    return command;
}

} // namespace

// --- Encoding.

void raft_field::write(crdt::byte_writer& out) const {
    out.write_varint(version);
    out.write_fixed64(type);
    write_blob(out, state);
    crdt::write_value(out, turns);
    out.write_varint(turn_ends);
    stamp.write(out);
    out.write_varint(writer);
    times.write(out);
    crdt::write_value(out, is_deadline_chosen);
}

raft_field raft_field::read(crdt::byte_reader& in) {
    raft_field made;
    made.version = in.read_varint();
    made.type = in.read_fixed64();
    const std::span<const std::byte> state = read_blob(in);
    made.state.assign(state.begin(), state.end());
    made.turns = crdt::read_value<std::vector<node_id>>(in);
    made.turn_ends = in.read_varint();
    made.stamp = crdt::timestamp::read(in);
    made.writer = in.read_varint();
    made.times = write_times::read(in);
    made.is_deadline_chosen = crdt::read_value<bool>(in);
    return made;
}

std::vector<std::byte> raft_fields::encode(const write_command& command) {
    crdt::byte_writer out;
    out.reserve(write_overhead + command.key.size() + command.state.size());
    crdt::write_value(out, field_command::write);
    out.write_string(command.key);
    out.write_varint(command.node);
    out.write_varint(command.version);
    out.write_varint(command.ttl);
    out.write_fixed64(command.type);
    write_blob(out, command.state);
    command.stamp.write(out);
    out.write_varint(command.patience);
    out.write_varint(command.writer);
    out.write_varint(command.time);
    return out.take();
}

std::vector<std::byte> raft_fields::encode(const expire_command& command) {
    crdt::byte_writer out;
    crdt::write_value(out, field_command::expire);
    out.write_string(command.key);
    out.write_varint(command.ttl);
    return out.take();
}

std::vector<std::byte> raft_fields::encode(const times_command& command) {
    crdt::byte_writer out;
    crdt::write_value(out, field_command::times);
    out.write_string(command.key);
    command.times.write(out);
    return out.take();
}

verdict raft_fields::verdict_of(const result<raft::receipt>& sent) noexcept {
    return sent.value.reply.empty() ? verdict::accepted : static_cast<verdict>(sent.value.reply.front());
}

// --- Commands.

std::vector<std::byte> raft_fields::apply(const raft::command& next) {
    verdict found = verdict::invalid;
    try {
        found = std::visit([&](const auto& command) { return execute(command, next); },
                           decode_field_command(next.data));
    } catch (const crdt::decode_error&) { // NOLINT(bugprone-empty-catch): the verdict reports it
    }
    return found == verdict::accepted ? std::vector<std::byte>() : std::vector{static_cast<std::byte>(found)};
}

void raft_fields::validate(std::span<const std::byte> data) const {
    std::ignore = decode_field_command(data);
}

verdict raft_fields::execute(const write_command& command, const raft::command& entry) {
    if (command.version != 0 && find(command.key) == nullptr) {
        return verdict::outdated;
    }
    raft_field& field = edit(command.key, entry.index);
    if (!field.turns.empty() && microseconds_of(entry.time) >= field.turn_ends + command.patience) {
        end_turn(field, entry.time);
    }
    const bool is_its_turn = field.turns.empty() || field.turns.front() == command.node;
    if (!is_its_turn || field.version != command.version) {
        queue_for_turn(field, command.node, entry.time);
        return is_its_turn ? verdict::outdated : verdict::busy;
    }
    if (command.state.empty()) {
        observer_.erasing(command.key, false);
        erase(command.key);
        return verdict::accepted;
    }
    if (!field.turns.empty()) {
        end_turn(field, entry.time);
    }
    field.version = entry.index.value;
    field.type = command.type;
    field.stamp = command.stamp;
    field.state.assign(command.state.begin(), command.state.end());
    field.writer = command.writer;
    if (command.time != 0) {
        field.times.record(command.node, command.time);
        if (command.ttl != 0) {
            field.is_deadline_chosen = false;
            set_deadline(command.key, entry.time + std::chrono::microseconds(command.ttl));
        } else if (!field.is_deadline_chosen) {
            set_deadline(command.key, std::nullopt);
        }
    }
    observer_.written(command.key);
    return verdict::accepted;
}

verdict raft_fields::execute(const expire_command& command, const raft::command& entry) {
    if (find(command.key) == nullptr) {
        return verdict::empty;
    }
    edit(command.key, entry.index).is_deadline_chosen = true;
    set_deadline(command.key, command.ttl == 0 ? raft::log_deadline()
                                               : entry.time + std::chrono::microseconds(command.ttl));
    return verdict::accepted;
}

verdict raft_fields::execute(const times_command& command, const raft::command& entry) {
    if (find(command.key) == nullptr) {
        return verdict::empty;
    }
    edit(command.key, entry.index).times.join(command.times);
    return verdict::accepted;
}

void raft_fields::expire(std::string_view key) {
    observer_.erasing(key, true);
    erase(key);
}

void raft_fields::restore(crdt::byte_reader& in) {
    kv_store::restore(in);
    observer_.restoring();
}

} // namespace phoenix::replication::agents::detail
