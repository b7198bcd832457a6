// The functions of object_store that remove objects, forget removed data, and merge the shares of counters (folding).
#include <phoenix/config.hpp>
#include <phoenix/replication/core/number_max.hpp>
#include <phoenix/replication/shard/store/object_store.hpp>

#include <algorithm>
#include <limits>
#include <memory>
#include <utility>

namespace phoenix::replication {

template <class Write>
bool object_store::write_invisibly(std::size_t index, Write&& write) {
    stored_object& object = objects_.at(index);
    if (!can_change(object.type(), object.key())) {
        return false;
    }
    if (pending_.size() == pending_.capacity()) {
        // Reserve now, so that note_pending() cannot throw after the object has changed.
        pending_.reserve(2 * pending_.size() + 1);
    }
    if (!write(object)) {
        return false;
    }
    note_pending(object);
    note_change(object);
    note_removal(object, object.shows_nothing());
    return true;
}

bool object_store::fold(std::size_t index, fold_step step) {
    // The previous version of a type may be unable to represent folded counters.
    return write_invisibly(index, [&](stored_object& object) {
        return is_current_everywhere(object.type()) && object.fold(self_, step);
    });
}

bool object_store::retire(std::size_t index, const crdt::byte_source& stable) {
    return write_invisibly(index, [&](stored_object& object) { return object.retire(self_, stable); });
}

void object_store::remove(std::size_t index) {
    stored_object& object = objects_.at(index);
    check_change(object.type(), object.key());
    note_pending(object);
    note_change(object);
    const notification<stored_object> at_end{*this, object};
    object.remove_all(self_, delta_of(object));
}

bool object_store::forget(std::size_t index, const crdt::byte_source& stable) {
    stored_object& object = objects_.at(index);
    const bool is_bottom = object.forget(stable, self_);
    if (!stable.empty()) {
        objects_.note_rebuild();
        if (is_bottom && !object.is_removed()) {
            // The object held only tombstones, like an lww_map without keys. Mark it, so that the collector erases it.
            note_change(object);
            note_removal(object, true);
        }
        return false;
    }
    if (!is_bottom || object.is_pending_) {
        return false;
    }
        crdt::used_numbers used = object.start();
        // Only a faulty peer can have made up such a dot. Starting above it could exhaust the dots of all objects.
        used.dots = used.dots <= number_max ? used.dots : 0;
        used_.raise(used);
    for (erasure_observer* const each : erasure_observers_) {
        each->erasing(object);
    }
    objects_.erase(object);
    return true;
}

void object_store::add_observer(change_observer& added) {
    observers_.push_back(&added);
}

void object_store::remove_observer(change_observer& gone) noexcept {
    std::erase(observers_, &gone);
}

void object_store::add_erasure_observer(erasure_observer& added) {
    erasure_observers_.push_back(&added);
}

void object_store::remove_erasure_observer(erasure_observer& gone) noexcept {
    std::erase(erasure_observers_, &gone);
}

std::uint64_t object_store::first_change_in_use() const noexcept {
    std::uint64_t first = std::numeric_limits<std::uint64_t>::max();
    for (const erasure_observer* const each : erasure_observers_) {
        first = std::min(first, each->first_change_in_use());
    }
    return first;
}

void object_store::shrink() {
    objects_.shrink();
    if (pending_.empty()) {
        pending_.shrink_to_fit();
        order_ = std::vector<object_order>();
    }
}

std::unique_ptr<stored_object> object_store::relocate(std::size_t index) {
    const stored_object& object = objects_.at(index);
    if (object.is_pending_ || object.changed() >= first_change_in_use()) {
        return nullptr;
    }
    std::unique_ptr<stored_object> copy = object.clone();
    return copy != nullptr ? objects_.replace(index, std::move(copy)) : nullptr;
}

void object_store::drop_all() {
    PHOENIX_ASSERT(pending_.empty(), "a state is dropped after all its changes were sent", pending_.size());
    for (std::size_t index = 0; index < objects_.indices(); ++index) {
        if (stored_object* const object = objects_.find_at(index)) {
            object->drop();
            note_change(*object);
            note_removal(*object, true);
            notify_elsewhere(object);
        }
    }
}

} // namespace phoenix::replication
