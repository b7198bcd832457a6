#include <phoenix/replication/agents/core/raft_fields.hpp>

#include <phoenix/replication/core/number_max.hpp>

#include <algorithm>
#include <tuple>
#include <variant>

namespace phoenix::replication::agents::detail {

namespace {

enum class field_command : std::uint8_t { write = 1, move = 2, confirm = 3, remove = 4, expire = 5 };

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

/// True if a command that was made in the epoch `known` comes too late. The first epoch in the tier `consensus` need
/// not be known, since the field's version shows all that a writer has missed.
[[nodiscard]] bool has_left(const raft_field& field, const tier_epoch& known) noexcept {
    const auto is_first = [](const tier_epoch& epoch) {
        return epoch.number == 0 && epoch.where == tier::consensus;
    };
    return field.epoch > known && !(is_first(field.epoch) && is_first(known));
}

/// The index exceeds the generations of erased fields, too, unless the group has lost its data.
[[nodiscard]] std::uint64_t generation_after(const tier_epoch& last, raft::log_index index) noexcept {
    return std::min(std::max(last.generation + 1, index.value), number_max);
}

void drop_state(raft_field& field) noexcept {
    field.state = std::vector<std::byte>();
    field.is_empty = true;
}

void write_move(crdt::byte_writer& out, field_command kind, const move_command& command) {
    crdt::write_value(out, kind);
    out.write_string(command.key);
    command.from.write(out);
    crdt::write_value(out, command.to);
    crdt::write_value(out, command.members);
}

[[nodiscard]] std::vector<node_id> read_awaited(crdt::byte_reader& in) {
    auto members = crdt::read_value<std::vector<node_id>>(in);
    if (!std::ranges::is_sorted(members)) {
        in.fail("ascending members");
    }
    return members;
}

[[nodiscard]] move_command read_move(crdt::byte_reader& in, std::string_view key) {
    move_command move{
        key, tier_epoch::read(in),
        static_cast<tier>(in.read_varint(static_cast<std::uint64_t>(tier::consensus), "a tier")),
        read_awaited(in)};
    if (move.from.number >= number_max) {
        in.fail("an epoch below 2^62 for field " + std::string(key));
    }
    return move;
}

using any_field_command =
    std::variant<write_command, move_command, confirm_command, remove_command, expire_command>;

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
                             in.read_varint(number_max, "a duration"),
                             crdt::read_value<bool>(in),
                             in.read_varint(number_max, "a writer"),
                             in.read_varint()};
    case field_command::move:
        return read_move(in, key);
    case field_command::confirm:
        return confirm_command{key, tier_epoch::read(in), node_id(in.read_varint())};
    case field_command::remove:
        return remove_command{read_move(in, key), in.read_fixed64(), read_blob(in)};
    case field_command::expire:
        return expire_command{key, in.read_varint(number_max, "a TTL"), read_awaited(in)};
    }
    in.fail("a write, move, confirmation, removal or deadline of field " + std::string(key));
}

/// The result points into `data`. Throws crdt::decode_error.
[[nodiscard]] any_field_command decode_field_command(std::span<const std::byte> data) {
    crdt::byte_reader in(data);
    any_field_command command = read_field_command(in);
    if (const auto* const write = std::get_if<write_command>(&command);
        write != nullptr && std::max(write->epoch.number, write->stamp.wall_us) > number_max) {
        in.fail("an epoch and a timestamp of at most 2^62 for field " + std::string(write->key));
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
    crdt::write_value(out, is_empty);
    out.write_varint(writer);
    times.write(out);
    crdt::write_value(out, witnesses);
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
    made.is_empty = crdt::read_value<bool>(in);
    made.writer = in.read_varint();
    made.times = write_times::read(in);
    made.witnesses = read_awaited(in);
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
    out.write_varint(command.patience);
    crdt::write_value(out, command.is_empty);
    out.write_varint(command.writer);
    out.write_varint(command.time);
    return out.take();
}

std::vector<std::byte> raft_fields::encode(const move_command& command) {
    crdt::byte_writer out;
    write_move(out, field_command::move, command);
    return out.take();
}

std::vector<std::byte> raft_fields::encode(const remove_command& command) {
    crdt::byte_writer out;
    write_move(out, field_command::remove, command.move);
    out.write_fixed64(command.type);
    write_blob(out, command.state);
    return out.take();
}

std::vector<std::byte> raft_fields::encode(const expire_command& command) {
    crdt::byte_writer out;
    crdt::write_value(out, field_command::expire);
    out.write_string(command.key);
    out.write_varint(command.ttl);
    crdt::write_value(out, command.members);
    return out.take();
}

std::vector<std::byte> raft_fields::encode(const confirm_command& command) {
    crdt::byte_writer out;
    crdt::write_value(out, field_command::confirm);
    out.write_string(command.key);
    command.epoch.write(out);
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
    if (const auto* const removed = std::get_if<remove_command>(&command)) {
        return remove(*removed, next);
    }
    if (const auto* const expiring = std::get_if<expire_command>(&command)) {
        return set_expiry(*expiring, next);
    }
    return confirm(std::get<confirm_command>(command), next);
}

verdict raft_fields::write(const write_command& command, const raft::command& entry) {
    if (command.version != 0 && find(command.key) == nullptr) {
        return verdict::outdated;
    }
    raft_field& field = edit(command.key, entry.index);
    if (has_left(field, command.epoch)) {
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
    continue_epoch(field, command, entry.index);
    field.version = entry.index.value;
    field.type = command.type;
    field.stamp = command.stamp;
    field.has_copies = command.has_copies;
    field.state.assign(command.state.begin(), command.state.end());
    field.is_empty = command.is_empty;
    field.writer = command.writer;
    if (command.time != 0) {
        field.times.record(command.node, command.time);
    }
    if (command.ttl != 0) {
        field.witnesses.clear();
        set_deadline(command.key, entry.time + std::chrono::microseconds(command.ttl));
    } else if (field.witnesses.empty()) {
        set_deadline(command.key, std::nullopt);
    }
    if (observer_ != nullptr) {
        observer_->written(command.key);
    }
    return verdict::accepted;
}

void raft_fields::continue_epoch(raft_field& field, const write_command& command, raft::log_index index) {
    // The writer's epoch is the later one for the field's first write, or if the group has lost its data.
    tier_epoch next = std::max(field.epoch, command.epoch);
    if (field.epoch.stage == epoch_stage::removed && command.is_empty && command.ttl == 0) {
        return;
    }
    if (field.is_empty) {
        // The new value does not inherit the deadline of an earlier one.
        field.witnesses.clear();
    }
    if (field.epoch.stage == epoch_stage::forgotten) {
        field.awaited.clear();
        moving_.erase(std::string(command.key));
    }
    if (next.stage != epoch_stage::active || (next.generation == 0 && command.ttl == 0)) {
        next = {next.number, next.where, generation_after(next, index)};
    }
    if (std::exchange(field.epoch, next) != next) {
        ++moves_;
        if (!field.awaited.empty()) {
            on_move_(command.key);
        }
    }
}

verdict raft_fields::move(const move_command& command, const raft::command& entry) {
    raft_field& field = edit(command.key, entry.index);
    if (field.epoch > command.from) {
        return verdict::outdated;
    }
    // A promotion to `consensus` can be undone at any time, since the cells keep their changes. Any other move drops
    // the state of an earlier demotion, which members may still need.
    if (command.from.where != tier::consensus && command.from.stage != epoch_stage::forgotten) {
        if (std::ranges::find_first_of(field.awaited, command.members) != field.awaited.end()) {
            return verdict::busy;
        }
        drop_state(field);
    }
    const bool continues = command.from.generation != 0 && command.from.stage == epoch_stage::active;
    const std::uint64_t generation =
        continues ? command.from.generation : generation_after(command.from, entry.index);
    field.previous = command.from.where;
    field.version = entry.index.value;
    field.witnesses.clear();
    begin_epoch(command.key, field, {command.from.number + 1, command.to, generation}, command.members);
    return verdict::accepted;
}

void raft_fields::begin_epoch(std::string_view key, raft_field& field, const tier_epoch& next,
                              std::vector<node_id> awaited) {
    field.epoch = next;
    field.awaited = std::move(awaited);
    field.writer = 0;
    field.turns.clear();
    set_deadline(key, std::nullopt);
    moving_.emplace(key);
    note_move(key);
}

verdict raft_fields::confirm(const confirm_command& command, const raft::command& entry) {
    const raft_field* const found = find(command.key);
    if (found == nullptr || found->epoch != command.epoch) {
        return verdict::outdated;
    }
    raft_field& field = edit(command.key, entry.index);
    std::erase(field.awaited, command.node);
    if (!field.awaited.empty()) {
        return verdict::accepted;
    }
    moving_.erase(std::string(command.key));
    if (field.epoch.stage == epoch_stage::forgotten) {
        erase(command.key);
    } else if (field.epoch.stage == epoch_stage::removed) {
        forget(command.key, field);
    } else if (field.epoch.where != tier::consensus) {
        drop_state(field);
    }
    return verdict::accepted;
}

verdict raft_fields::remove(const remove_command& command, const raft::command& entry) {
    const auto& [key, from, to, members] = command.move;
    if (const raft_field* const found = find(key)) {
        if (has_left(*found, from)) {
            return verdict::outdated;
        }
        if (found->epoch.stage != epoch_stage::active ||
            (from.where == tier::consensus && !found->is_empty)) {
            return verdict::accepted;
        }
        if (found->epoch.generation == 0 && from.generation == 0) {
            // The field has a TTL, and so no cell.
            erase(key);
            return verdict::accepted;
        }
    }
    raft_field& field = edit(key, entry.index);
    const bool is_only_in_group = from.where == tier::consensus && to == tier::consensus &&
                                  from.number == 0 && field.awaited.empty() && !field.has_copies;
    field.epoch = {0, to, generation_after(std::max(field.epoch, from), entry.index), epoch_stage::removed};
    field.witnesses = members;
    if (is_only_in_group) {
        forget(key, field);
        return verdict::accepted;
    }
    if (from.where != tier::consensus) {
        field.type = command.type;
        field.state.assign(command.state.begin(), command.state.end());
        field.is_empty = field.has_copies = true;
    }
    field.previous = from.where;
    field.version = entry.index.value;
    field.times = {};
    begin_epoch(key, field, field.epoch, members);
    return verdict::accepted;
}

void raft_fields::forget(std::string_view key, raft_field& field) {
    drop_state(field);
    // For writers, the field is as good as erased.
    field.version = 0;
    field.has_copies = false;
    field.times = {};
    begin_epoch(key, field, {0, field.epoch.where, field.epoch.generation, epoch_stage::forgotten},
                std::exchange(field.witnesses, {}));
}

verdict raft_fields::set_expiry(const expire_command& command, const raft::command& entry) {
    const raft_field* const found = find(command.key);
    if (found != nullptr && found->epoch.number != 0) {
        return verdict::outdated;
    }
    if (found == nullptr || found->is_empty) {
        return verdict::empty;
    }
    edit(command.key, entry.index).witnesses = command.ttl != 0 ? command.members : std::vector<node_id>();
    set_deadline(command.key, command.ttl == 0 ? raft::log_deadline()
                                               : entry.time + std::chrono::microseconds(command.ttl));
    return verdict::accepted;
}

void raft_fields::expire(std::string_view key) {
    if (find_lasting(key) == nullptr) {
        erase(key);
        return;
    }
    if (observer_ != nullptr) {
        observer_->expiring(key);
    }
    forget(key, edit(key, revision(key)));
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
