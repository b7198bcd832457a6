#include <phoenix/replication/agents/core/raft_fields.hpp>

#include <phoenix/replication/core/number_max.hpp>

#include <algorithm>
#include <tuple>
#include <variant>

namespace phoenix::replication::agents::detail {

namespace {

enum class field_command : std::uint8_t { write = 1, move = 2, confirm = 3 };

/// An upper bound for the size of a write command without its key and its state.
constexpr std::size_t write_overhead = 80;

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

using any_field_command = std::variant<write_command, move_command, confirm_command>;

[[nodiscard]] any_field_command read_field_command(crdt::byte_reader& in) {
    const auto kind = crdt::read_value<field_command>(in);
    const std::string_view key = in.read_string();
    // The elements of a braced list are evaluated in order.
    switch (kind) {
    case field_command::write:
        return write_command{key,
                             node_id(in.read_varint()),
                             tier_epoch::read(in),
                             in.read_varint(),
                             in.read_varint(number_max, "a TTL"),
                             in.read_fixed64(),
                             read_blob(in),
                             crdt::timestamp::read(in),
                             crdt::read_value<bool>(in),
                             in.remaining() > 0 ? in.read_varint(number_max, "a duration") : 0};
    case field_command::move:
        return move_command{
            key, tier_epoch::read(in),
            static_cast<tier>(in.read_varint(static_cast<std::uint64_t>(tier::consensus), "a tier")),
            crdt::read_value<std::vector<node_id>>(in)};
    case field_command::confirm:
        return confirm_command{key, in.read_varint(), node_id(in.read_varint())};
    }
    in.fail("a write, a move or a confirmation of field " + std::string(key));
}

/// The result points into `data`. Throws crdt::decode_error.
[[nodiscard]] any_field_command decode_field_command(std::span<const std::byte> data) {
    crdt::byte_reader in(data);
    any_field_command command = read_field_command(in);
    if (const auto* const write = std::get_if<write_command>(&command);
        write != nullptr && std::max(write->epoch.number, write->stamp.wall_us) > number_max) {
        in.fail("an epoch and a timestamp of at most 2^62 for field " + std::string(write->key));
    }
    if (const auto* const move = std::get_if<move_command>(&command);
        move != nullptr && (move->from.number >= number_max || !std::ranges::is_sorted(move->members))) {
        in.fail("an epoch below 2^62 and ascending members for field " + std::string(move->key));
    }
    return command;
}

} // namespace

// --- Encoding.

void raft_field::write(crdt::byte_writer& out) const {
    epoch.write(out);
    crdt::write_value(out, previous);
    crdt::write_value(out, awaited);
    out.write_varint(version);
    out.write_fixed64(type);
    write_blob(out, state);
    crdt::write_value(out, turns);
    out.write_varint(turn_ends);
    stamp.write(out);
    crdt::write_value(out, has_copies);
}

raft_field raft_field::read(crdt::byte_reader& in) {
    raft_field made;
    made.epoch = tier_epoch::read(in);
    made.previous = crdt::read_value<tier>(in);
    made.awaited = crdt::read_value<std::vector<node_id>>(in);
    made.version = in.read_varint();
    made.type = in.read_fixed64();
    const std::span<const std::byte> state = read_blob(in);
    made.state.assign(state.begin(), state.end());
    made.turns = crdt::read_value<std::vector<node_id>>(in);
    made.turn_ends = in.read_varint();
    made.stamp = crdt::timestamp::read(in);
    made.has_copies = crdt::read_value<bool>(in);
    return made;
}

std::vector<std::byte> raft_fields::encode(const write_command& command) {
    crdt::byte_writer out;
    out.reserve(write_overhead + command.key.size() + command.state.size());
    crdt::write_value(out, field_command::write);
    out.write_string(command.key);
    out.write_varint(command.node);
    command.epoch.write(out);
    out.write_varint(command.version);
    out.write_varint(command.ttl);
    out.write_fixed64(command.type);
    write_blob(out, command.state);
    command.stamp.write(out);
    crdt::write_value(out, command.has_copies);
    if (command.patience > 0) {
        out.write_varint(command.patience);
    }
    return out.take();
}

std::vector<std::byte> raft_fields::encode(const move_command& command) {
    crdt::byte_writer out;
    crdt::write_value(out, field_command::move);
    out.write_string(command.key);
    command.from.write(out);
    crdt::write_value(out, command.to);
    crdt::write_value(out, command.members);
    return out.take();
}

std::vector<std::byte> raft_fields::encode(const confirm_command& command) {
    crdt::byte_writer out;
    crdt::write_value(out, field_command::confirm);
    out.write_string(command.key);
    out.write_varint(command.epoch);
    out.write_varint(command.node);
    return out.take();
}

verdict raft_fields::verdict_of(const result<raft::receipt>& sent) noexcept {
    return sent.value.reply.empty() ? verdict::accepted : static_cast<verdict>(sent.value.reply.front());
}

// --- Commands.

std::vector<std::byte> raft_fields::apply(const raft::command& next) {
    verdict found = verdict::invalid;
    try {
        found = execute(next);
    } catch (const crdt::decode_error&) { // NOLINT(bugprone-empty-catch): the verdict reports it
    }
    return found == verdict::accepted ? std::vector<std::byte>() : std::vector{static_cast<std::byte>(found)};
}

void raft_fields::validate(std::span<const std::byte> data) const {
    std::ignore = decode_field_command(data);
}

verdict raft_fields::execute(const raft::command& next) {
    const any_field_command command = decode_field_command(next.data);
    if (const auto* const written = std::get_if<write_command>(&command)) {
        return write(*written, next);
    }
    if (const auto* const moved = std::get_if<move_command>(&command)) {
        return move(*moved, next);
    }
    return confirm(std::get<confirm_command>(command), next);
}

verdict raft_fields::write(const write_command& command, const raft::command& entry) {
    if (command.version != 0 && find(command.key) == nullptr) {
        return verdict::outdated;
    }
    raft_field& field = edit(command.key, entry.index);
    if (field.epoch > command.epoch) {
        return verdict::outdated;
    }
    if (!field.turns.empty() && microseconds_of(entry.time) >= field.turn_ends + command.patience) {
        end_turn(field, entry.time);
    }
    const bool is_its_turn = field.turns.empty() || field.turns.front() == command.node;
    if (!is_its_turn || field.version != command.version) {
        queue_for_turn(field, command.node, entry.time);
        return is_its_turn ? verdict::outdated : verdict::busy;
    }
    if (!field.turns.empty()) {
        end_turn(field, entry.time);
    }
    if (field.epoch != command.epoch) {
        // This is the field's first write, or the group has lost its data and the writer knows the epoch from its cell.
        field.epoch = command.epoch;
        ++moves_;
    }
    field.version = entry.index.value;
    field.type = command.type;
    field.stamp = command.stamp;
    field.has_copies = command.has_copies;
    field.state.assign(command.state.begin(), command.state.end());
    set_deadline(command.key, command.ttl == 0 ? raft::log_deadline()
                                               : entry.time + std::chrono::microseconds(command.ttl));
    if (observer_ != nullptr) {
        observer_->written(command.key);
    }
    return verdict::accepted;
}

verdict raft_fields::move(const move_command& command, const raft::command& entry) {
    raft_field& field = edit(command.key, entry.index);
    if (field.epoch > command.from) {
        return verdict::outdated;
    }
    // A promotion to `consensus` can be undone at any time, since the cells keep their changes. Any other move drops
    // the state of an earlier demotion, which members may still need.
    if (command.from.where != tier::consensus) {
        if (std::ranges::find_first_of(field.awaited, command.members) != field.awaited.end()) {
            return verdict::busy;
        }
        field.state = {};
    }
    field.previous = command.from.where;
    field.epoch = {command.from.number + 1, command.to};
    field.awaited = command.members;
    field.version = entry.index.value;
    field.turns.clear();
    set_deadline(command.key, std::nullopt);
    moving_.emplace(command.key);
    note_move(command.key);
    return verdict::accepted;
}

verdict raft_fields::confirm(const confirm_command& command, const raft::command& entry) {
    const raft_field* const found = find(command.key);
    if (found == nullptr || found->epoch.number != command.epoch) {
        return verdict::outdated;
    }
    raft_field& field = edit(command.key, entry.index);
    std::erase(field.awaited, command.node);
    if (field.awaited.empty()) {
        moving_.erase(std::string(command.key));
        if (field.epoch.where != tier::consensus) {
            field.state = {};
        }
    }
    return verdict::accepted;
}

void raft_fields::note_move(std::string_view key) {
    ++moves_;
    on_move_(key);
}

// --- The index of moving fields.

void raft_fields::on_erase(std::string_view key) {
    moving_.erase(std::string(key));
    if (observer_ != nullptr) {
        observer_->expiring(key);
    }
}

void raft_fields::restore(crdt::byte_reader& in) {
    kv_store::restore(in);
    moving_.clear();
    if (observer_ != nullptr) {
        observer_->restoring();
    }
}

void raft_fields::on_restored(const std::string& key, const raft_field& field) {
    if (!field.awaited.empty()) {
        moving_.insert(key);
    }
    note_move(key);
}

} // namespace phoenix::replication::agents::detail
