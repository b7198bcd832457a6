// plain_changes, and the members of object_store that use it.
#include <phoenix/replication/detail/store/plain_changes.hpp>

#include <phoenix/replication/detail/store/object_store.hpp>

#include "shard/store/working_set.hpp"

namespace phoenix::replication {

namespace {

/// Reads the register of a packed object. Returns false if it is not plain.
[[nodiscard]] bool read_register(crdt::byte_reader& in, const stored_object& object,
                                 crdt::detail::plain_writes& writes) {
    return in.read_varint() == crdt::bytes_version &&
           crdt::detail::read_writes(in, object.type().plain()->skip_value, writes);
}

} // namespace

plain_change& plain_changes::open(std::size_t index) {
    if (size_ == records_.size()) [[unlikely]] {
        slots_.resize(slot_count);
        records_.emplace_back();
    }
    const std::size_t slot = find(index);
    if (slots_[slot] == 0) {
        records_[size_].index = index;
        records_[size_].slot = slot;
        slots_[slot] = static_cast<std::uint16_t>(++size_);
    }
    plain_change& change = records_[slots_[slot] - 1U].change;
    change.writes.clear();
    change.deadlines.all.clear();
    return change;
}

void plain_changes::clear() noexcept {
    while (size_ > 0) {
        slots_[records_[--size_].slot] = 0;
    }
}

stored_object* object_store::find_plain_target(const value_place& place) {
    stored_object* const found = objects_.find(place.type, place.key, place.hint);
    return found != nullptr && place.now < found->deadline() ? find_plain_target(found) : nullptr;
}

stored_object* object_store::find_plain_target(stored_object* found) {
    if (found == nullptr || !allows_plain_changes(found->key()) || found->is_removed() ||
        (!found->has_plain_change_ && (found->is_pending() || plain_changes_.is_full()))) {
        return nullptr;
    }
    if (found->is_packed()) {
        found = &working_set_->retain_if_in_demand(*found);
    }
    if (found->is_packed()) {
        return found;
    }
    // The general way makes the delta for a subscriber without encoding it.
    return delta_of(*found) != nullptr ? nullptr : is_in_use(*found) ? found : &begin_use(*found);
}

plain_change& object_store::begin_plain_change(stored_object& object) {
    plain_change& change =
        object.has_plain_change_ ? plain_changes_.at(object.index()) : plain_changes_.open(object.index());
    note_pending(object);
    object.has_plain_change_ = true;
    note_change(object);
    return change;
}

std::span<const std::byte> object_store::only_payload(const stored_object& packed,
                                                      stored_object::state_buffer& room) {
    crdt::byte_reader in(packed.encoded_state(room));
    crdt::detail::plain_writes writes;
    return read_register(in, packed, writes) && writes.entries().size() == 1 ? writes.entries().front().value
                                                                             : std::span<const std::byte>();
}

bool object_store::rewrite_register(stored_object& packed, std::optional<std::uint64_t> deadline) {
    // A bound for the dots and the deadline that one change adds to a state, in bytes.
    constexpr std::size_t growth_max = 160;
    stored_object::state_buffer room;
    crdt::byte_reader in(packed.encoded_state(room));
    plain_change state;
    if (!read_register(in, packed, state.writes) || !state.deadlines.read(in) || in.remaining() > 0) {
        return false;
    }
    // The result must be plain, too.
    if (state.writes.context().ranges().size() + 1 >= crdt::detail::plain_context::ranges_max) {
        return false;
    }
    std::size_t size = in.position() + growth_max;
    if (!deadline) {
        size += payload_.size();
        for (const crdt::detail::plain_writes::entry& each : state.writes.entries()) {
            size -= each.value.size();
        }
    }
    if (size > stored_object::packed_bytes_max) {
        return false;
    }

    // An earlier record must not change before the object has.
    plain_change later;
    plain_change* const earlier = packed.has_plain_change_ ? &plain_changes_.at(packed.index()) : nullptr;
    plain_change& delta = earlier != nullptr ? later : plain_changes_.open(packed.index());
    const crdt::dot_clock::scope writing(dots_);
    if (deadline) {
        state.deadlines.renew(self_, *deadline, delta.deadlines);
    } else {
        state.writes.replace_if(
            self_, delta.writes, [](const crdt::dot&, const auto&) { return true; }, payload_.bytes());
        if (packed.deadline() != crdt::detail::no_expiry) {
            state.deadlines.leave_spare(self_, delta.deadlines);
        }
    }
    if (earlier != nullptr) {
        earlier->writes.make_room(later.writes.context().ranges().size());
        earlier->deadlines.all.make_room(later.deadlines.all.context().ranges().size());
    }
    rewritten_.clear();
    rewritten_.write_varint(crdt::bytes_version);
    crdt::detail::write_writes(rewritten_, state.writes);
    state.deadlines.write(rewritten_);
    reserve_pending();
    object_delta* const effect = delta_of(packed);

    stored_object& changed =
        objects_.rewrite(packed, rewritten_.bytes(),
                         {.deadline = state.deadlines.latest(),
                          .has_garbage = state.writes.has_garbage() || state.deadlines.has_garbage()});
    if (earlier != nullptr) {
        earlier->writes.join(later.writes);
        earlier->deadlines.join(later.deadlines);
    }
    note_pending(changed);
    changed.has_plain_change_ = true;
    note_change(changed);
    if (effect != nullptr) [[unlikely]] {
        add_effect(changed, {}, *effect);
    }
    notify_local(changed);
    return true;
}

bool object_store::renew_plainly(const object_type& type, std::string_view key, std::uint64_t time) {
    const bool is_register = type.plain() != nullptr && type.plain()->skip_value != nullptr;
    stored_object* const object = is_register ? find_plain_target(objects_.find(type, key)) : nullptr;
    if (object == nullptr || object->is_packed()) {
        return object != nullptr && rewrite_register(*object, time);
    }
    plain_change& change = begin_plain_change(*object);
    const notification<unpacked_object> at_end{*this, static_cast<unpacked_object&>(*object)};
    const crdt::dot_clock::scope writing(dots_);
    at_end.object.renew(self_, time, change.deadlines);
    return true;
}

void object_store::write_plain_change(const stored_object& object, crdt::byte_writer& out) const {
    const plain_change& change = plain_changes_.at(object.index());
    out.write_varint(crdt::bytes_version);
    change.writes.write(out, [&object](crdt::byte_writer& to, std::span<const std::byte> /*invalid*/) {
        if (!object.is_packed()) {
            return object.unpacked().write_payload(to);
        }
        stored_object::state_buffer room;
        const std::span<const std::byte> payload = only_payload(object, room);
        PHOENIX_ASSERT(!payload.empty(), "a register has no other value than its pending one",
                       object.index());
        to.write_raw(payload);
    });
    change.deadlines.write(out);
}

void object_store::adopt_plain_change(unpacked_object& object) {
    crdt::byte_writer delta;
    write_plain_change(object, delta);
    const std::unique_ptr<unpacked_object> change = object.type().create({});
    change->read_packed(delta.bytes());
    object.publish(*change);
    object.has_plain_change_ = false;
}

void object_store::add_effect(const stored_object& object, std::span<const std::byte> delta,
                              object_delta& effect) noexcept {
    try {
        crdt::byte_writer pending;
        if (delta.empty()) {
            write_plain_change(object, pending);
        }
        object.type().create({})->join(delta.empty() ? pending.bytes() : delta, &effect);
    } catch (const std::exception&) {
        note_replacement(object);
    }
}

} // namespace phoenix::replication
