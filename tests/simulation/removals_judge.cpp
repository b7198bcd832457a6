#include "removals_judge.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <map>
#include <utility>

namespace phoenix::simulation::removals {

namespace {

constexpr std::uint64_t microseconds_per_second = 1'000'000;

/// Returns the units in the slots of `units`.
[[nodiscard]] unit_set slots_of(object_kind kind, unit_set units) {
    unit_set slots = 0;
    for (; units != 0; units &= units - 1) {
        slots |= slot_of(kind, static_cast<std::size_t>(std::countr_zero(units)));
    }
    return slots;
}

[[nodiscard]] unit_set first_units(std::size_t count) {
    return (unit_set{1} << count) - 1;
}

/// Returns the content of all objects. Sets `garbage` to the key of one that should have been forgotten.
[[nodiscard]] std::map<std::string, std::vector<std::byte>> contents_of(const shard_copy& copy,
                                                                        std::string& garbage) {
    std::map<std::string, std::vector<std::byte>> contents;
    for (std::size_t index = 0; index < copy.objects.indices(); ++index) {
        const replication::stored_object* const object = copy.objects.table().find_at(index);
        if (object == nullptr) {
            continue;
        }
        if (object->is_removed() || object->has_garbage() || object->deadline() != no_deadline) {
            garbage = object->key();
        }
        if (crdt::byte_writer content; object->write_content(content)) {
            contents[std::string(object->key())] = content.take();
        }
    }
    return contents;
}

} // namespace

std::string compare_at_rest(const std::vector<shard_copy>& copies) {
    const shard_copy& first = copies.front();
    std::string garbage;
    const auto expected = contents_of(first, garbage);
    for (const shard_copy& copy : copies) {
        const auto found = contents_of(copy, garbage);
        const std::string nodes =
            fmt::format("nodes {} and {}", first.objects.self().node, copy.objects.self().node);
        if (!(copy.joined == first.joined)) {
            return fmt::format("{} have different batches in shard {}", nodes, copy.shard);
        }
        if (const auto [a, b] = std::ranges::mismatch(found, expected);
            a != found.end() || b != expected.end()) {
            return nodes + " differ in " +
                   (b == expected.end() || (a != found.end() && *a < *b) ? a : b)->first;
        }
        if (!garbage.empty()) {
            return fmt::format("node {} keeps garbage or a deadline in {}", copy.objects.self().node,
                               garbage);
        }
    }
    return {};
}

judge::judge(std::uint64_t seed, std::vector<std::string> prefixes,
             std::function<void(const std::string&)> note)
    : random_(seed, "removals judge"), prefixes_(std::move(prefixes)), note_(std::move(note)),
      busy_(prefixes_.size()) {
    // With few objects, writes meet more often. So each run has only some of the kinds.
    for (std::size_t shard = 0; shard < busy_.size(); ++shard) {
        for (std::uint64_t left = random_.between(2, 8); left > 0; --left) {
            busy_[shard].push_back(create(static_cast<object_kind>(random_.below(object_kinds)), shard));
        }
    }
}

// --- Writes.

std::size_t judge::create(object_kind kind, std::size_t shard) {
    objects_.push_back(
        {kind, shard, fmt::format("{}{}:{}", prefixes_[shard], name_of(kind), objects_.size())});
    return objects_.size() - 1;
}

std::size_t judge::choose_object(std::size_t shard) {
    // A former object is rarely written. So one side of a partition often removes it while the other leaves it alone.
    if (const std::size_t any = random_.below(8 * objects_.size());
        any < objects_.size() && objects_[any].shard == shard) {
        return any;
    }
    std::size_t& busy = busy_[shard][random_.below(busy_[shard].size())];
    const object_kind kind = objects_[busy].kind;
    if (objects_[busy].units == units_max || random_.below(kind == object_kind::session ? 8 : 40) == 0) {
        busy = create(kind, shard);
    }
    return busy;
}

void judge::write(const shard_copy& copy, copy_history& history) {
    write_record made{choose_object(copy.shard), copy.objects.self()};
    object_record& object = objects_[made.object];
    const object_handle target{copy.objects, copy.changes, object.kind, object.key};
    object.kind == object_kind::session ? change_session(target, made) : change(copy, target, made);
    if ((made.added | made.removed) == 0) {
        return;
    }
    // A write to a register also removes the concurrent values that readers do not see.
    object.removed |= has_registers(object.kind)
                          ? slots_of(object.kind, made.removed) & first_units(object.units)
                          : made.removed;
    object.units += made.added != 0 ? 1 : 0;
    history.objects.resize(objects_.size());
    history.objects[made.object].had |= made.added;
    history.objects[made.object].gone |= made.removed;
    history.unbatched.push_back(writes_.size());
    writes_.push_back(made);
    if (note_) {
        note_(describe(made));
    }
}

unit_set judge::find_units_of_known_writers(const shard_copy& copy, std::size_t object) const {
    unit_set units = 0;
    for (const write_record& each : writes_) {
        units |= each.object == object && copy.joined.at(each.origin) != 0 ? each.added : 0;
    }
    return units;
}

void judge::change(const shard_copy& copy, const object_handle& target, write_record& made) {
    const object_record& object = objects_[made.object];
    const unit_set shown = target.read().shown;
    const std::uint64_t action = random_.below(10);
    if (action < 6 && object.units < units_max) {
        target.add(object.units);
        made.added = unit_set{1} << object.units;
        made.removed = has_registers(object.kind) ? shown & slot_of(object.kind, object.units) : 0;
        return;
    }
    // Half of the remove-wins sets also lose units that the remover lacks. Clearing such a set would undo that.
    const bool removes_unseen = object.kind == object_kind::rw_set && made.object % 2 == 0;
    const unit_set candidates = shown | (removes_unseen ? find_units_of_known_writers(copy, made.object) : 0);
    if (candidates == 0) {
        return;
    }
    if (object.kind == object_kind::resettable || (action == 9 && !removes_unseen)) {
        target.remove_all();
        made.removed = shown;
        return;
    }
    std::size_t unit = random_.below(units_max);
    while ((candidates >> unit & 1) == 0) {
        unit = (unit + 1) % units_max;
    }
    target.remove(unit);
    made.removed = candidates & slot_of(object.kind, unit);
}

void judge::change_session(const object_handle& target, write_record& made) {
    object_record& object = objects_[made.object];
    const reading found = target.read();
    // A write that finds no session would begin one without a deadline.
    const bool exists = found.shown != 0 && target.objects.wall_time() + 1'000 < found.deadline &&
                        found.deadline != no_deadline;
    if (target.objects.is_time_provisional() || (object.units > 0 && !exists)) {
        return;
    }
    const std::uint64_t action = object.units == 0 ? 0 : random_.below(10);
    if (action < 6 && object.units < units_max) {
        target.add(object.units);
        made.added = unit_set{1} << object.units;
        if (object.units == 0) {
            set_deadline(target, object);
        }
    } else if (action < 9) {
        set_deadline(target, object);
    } else {
        target.remove_all();
        made.removed = found.shown;
    }
}

void judge::set_deadline(const object_handle& target, object_record& object) {
    const std::uint64_t lifetime = random_.between(microseconds_per_second, 8 * microseconds_per_second);
    const std::uint64_t deadline = target.objects.wall_time() + lifetime;
    target.expire_at(deadline);
    object.deadline = std::min(object.deadline, deadline);
    if (note_) {
        note_(fmt::format("node {} makes {} expire in {} ms", target.objects.self().node, object.key,
                          lifetime / 1'000));
    }
}

// --- Reads.

bool judge::look(const shard_copy& copy, copy_history& history) {
    if (!history.unbatched.empty() && copy.objects.pending() == 0) {
        for (const std::size_t index : std::exchange(history.unbatched, {})) {
            writes_[index].batch = copy.joined.at(writes_[index].origin);
        }
    }
    if (history.changes == copy.objects.changes()) {
        return false;
    }
    const bool lacks_batches = history.joined == copy.joined && copy.objects.pending() == 0;
    judge_objects(copy, history, false);
    return lacks_batches;
}

void judge::inspect(const shard_copy& copy, copy_history& history) {
    judge_objects(copy, history, true);
}

void judge::follow_batches(const shard_copy& copy, copy_history& history) {
    for (; history.examined < writes_.size(); ++history.examined) {
        if (objects_[writes_[history.examined].object].shard == copy.shard) {
            history.awaited.push_back(history.examined);
        }
    }
    if (history.joined == copy.joined) {
        return;
    }
    history.joined = copy.joined;
    std::erase_if(history.awaited, [&](std::size_t index) {
        const write_record& made = writes_[index];
        // A summary also stands for batches that were lost.
        const std::uint64_t joined = copy.joined.at(made.origin);
        if (made.batch == 0 || joined < made.batch || joined >= replication::batch_vector::summary_min) {
            return false;
        }
        history.objects[made.object].had |= made.added;
        history.objects[made.object].gone |= made.removed;
        return true;
    });
}

void judge::judge_objects(const shard_copy& copy, copy_history& history, bool reads_all) {
    history.changes = copy.objects.changes();
    history.objects.resize(objects_.size());
    follow_batches(copy, history);
    for (std::size_t index = 0; index < objects_.size(); ++index) {
        const object_record& object = objects_[index];
        if (object.shard != copy.shard) {
            continue;
        }
        const object_handle target{copy.objects, copy.changes, object.kind, object.key};
        copy_history::object& known = history.objects[index];
        if (const std::uint64_t version = target.version();
            std::exchange(known.version, version) != version || reads_all) {
            known.last = target.read();
            ++reads_;
        }
        judge_object(copy, index, known);
    }
}

void judge::judge_object(const shard_copy& copy, std::size_t index, copy_history::object& known) {
    object_record& object = objects_[index];
    const unit_set shown = known.last.shown;
    const unit_set missing = known.had & ~(has_registers(object.kind) ? slots_of(object.kind, shown) : shown);
    // The cluster times of two nodes differ a little.
    if ((missing & ~object.removed) != 0 &&
        object.deadline < copy.objects.wall_time() + microseconds_per_second / 10) {
        object.removed |= missing;
    }
    if (!known.last.is_valid || (shown & ~first_units(object.units)) != 0) {
        fail(copy, index, ~unit_set{0}, "counts a write twice, or subtracts one that it lacks");
    } else if (const unit_set returned = shown & known.gone) {
        fail(copy, index, returned, "shows a write whose removal it has seen");
    } else if (const unit_set lost = missing & ~object.removed) {
        fail(copy, index, lost, "has lost a write that nobody has removed");
    } else if (object.kind == object_kind::session && known.last.deadline == no_deadline &&
               (shown & ~object.removed) != 0) {
        fail(copy, index, shown, "shows a write without the deadline under which it was made");
    }
    known.had |= shown;
    known.gone |= missing;
}

// --- The story.

std::string judge::describe(const write_record& made) const {
    return fmt::format("node {} (incarnation {}) adds {} to {}, and removes {}", made.origin.node,
                       made.origin.incarnation, text_of(made.added), objects_[made.object].key,
                       text_of(made.removed));
}

void judge::fail(const shard_copy& copy, std::size_t index, unit_set units, const std::string& fault) {
    if (!failure_.empty()) {
        return;
    }
    const object_record& object = objects_[index];
    units &= first_units(object.units);
    failure_ =
        fmt::format("node {} {}: {} of {}", copy.objects.self().node, fault, text_of(units), object.key);
    if (!note_) {
        return;
    }
    const object_handle target{copy.objects, copy.changes, object.kind, object.key};
    note_(fmt::format("{}. It shows {}. These writes concern it:", failure_, text_of(target.read().shown)));
    for (const write_record& each : writes_) {
        if (each.object == index && ((each.added | each.removed) & slots_of(object.kind, units)) != 0) {
            note_(fmt::format("  {}, by batch {}; the copy has {} batches of that writer", describe(each),
                              each.batch, copy.joined.at(each.origin)));
        }
    }
}

} // namespace phoenix::simulation::removals
