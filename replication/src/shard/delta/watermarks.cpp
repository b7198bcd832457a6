#include "shard/delta/watermarks.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include <algorithm>
#include <utility>

namespace phoenix::replication {

namespace {

/// The steps of background work for sweeping an object, and the number of indices that one step passes over.
constexpr std::size_t steps_per_sweep = 4;
constexpr std::size_t passed_indices_per_step = 32;

void add_index(std::vector<bool>& indices, std::size_t index) {
    if (index >= indices.size()) {
        indices.resize(index + index / 8 + 64);
    }
    indices[index] = true;
}

/// Adds the tombstones that `mark` stands for in `object`, which is unpacked, to `sum`.
void add_tombstones(std::unique_ptr<unpacked_object>& sum, const unpacked_object& object,
                    const watermark& mark) {
    const auto add = [&](const crdt::dot_vector& dots) {
        std::unique_ptr<unpacked_object> part = object.forgotten(dots, nullptr);
        if (sum == nullptr) {
            sum = std::move(part);
        } else if (part != nullptr) {
            sum->absorb(*part, nullptr);
        }
    };
    add(mark.dots);
    // A closed entry also stands for the earlier incarnations of its node, but a state must name each of them.
    for (const batch_vector::entry& each : mark.batches) {
        const crdt::dot_vector::entry closed{each.replica, crdt::dot_vector::closed};
        if (mark.dots.is_closed(each.replica) && !std::ranges::contains(mark.dots, closed)) {
            crdt::dot_vector earlier;
            earlier.advance(closed.replica, closed.counter);
            add(earlier);
        }
    }
}

} // namespace

std::vector<codec::vector_entry> dots_to_wire(const crdt::dot_vector& dots) {
    std::vector<codec::vector_entry> entries;
    for (const auto& [replica, counter] : dots) {
        entries.push_back({to_wire(replica), counter});
    }
    return entries;
}

crdt::dot_vector dots_from_wire(std::span<const codec::vector_entry> entries) {
    crdt::dot_vector dots;
    for (const codec::vector_entry& each : entries) {
        dots.advance(from_wire(each.origin), each.number);
    }
    return dots;
}

std::uint64_t omission_hash(const stored_object& object) noexcept {
    // FNV-1a. The type's name is the same in all its versions, unlike its id.
    std::uint64_t hash = 0xcbf29ce484222325U;
    for (const std::string_view text : {std::string_view(object.type().name()), object.key()}) {
        for (const char each : text) {
            hash = (hash ^ static_cast<unsigned char>(each)) * 0x100000001b3U;
        }
    }
    return hash;
}

watermark renamed(const watermark& mark, const crdt::detail::replica_renaming& renaming) {
    watermark made;
    for (const auto& [origin, number] : mark.batches) {
        made.batches.advance(renaming(origin), number);
    }
    for (const auto& [origin, counter] : mark.dots) {
        made.dots.advance(renaming(origin), counter);
    }
    return made;
}

void watermarks::rename_origins(const crdt::detail::replica_renaming& renaming) {
    own_ = renamed(own_, renaming);
    for (kept_mark& each : kept_) {
        each.mark = renamed(each.mark, renaming);
    }
    update_history();
}

void watermarks::raise(const watermark& mark) {
    PHOENIX_ASSERT(mark.batches.leq(joined_.entries()), "a node has the batches of its watermark",
                   mark.batches.size());
    own_.batches.merge(mark.batches);
    own_.dots.merge(mark.dots);
    crdt::dot_clock& clock = objects_.dots();
    clock.forgotten = std::min(own_.dots.at(objects_.self()), clock.floor);
    update_history();
}

void watermarks::update_history() {
    batch_vector all = own_.batches;
    for (const kept_mark& each : kept_) {
        all.merge(each.mark.batches);
    }
    history_.set_watermark(std::move(all));
}

const stored_object* watermarks::find(std::uint64_t type, std::string_view key) const {
    const object_type* const known = objects_.types().find(type);
    return known != nullptr ? objects_.find_object(*known, key) : nullptr;
}

std::span<const crdt::dot_vector* const> watermarks::collect_own(std::uint64_t type, std::string_view key,
                                                                 bool includes_own,
                                                                 const kept_mark* skipped) {
    collected_.clear();
    if (includes_own && !own_.dots.empty()) {
        collected_.push_back(&own_.dots);
    }
    const bool has_others = kept_.size() > (skipped != nullptr ? 1U : 0U);
    if (const stored_object* const object = has_others ? find(type, key) : nullptr) {
        for (const kept_mark& each : kept_) {
            if (&each != skipped && each.applies_to(object->index())) {
                collected_.push_back(&each.mark.dots);
            }
        }
    }
    return collected_;
}

// --- Batches.

join_marks watermarks::for_batch(std::uint64_t type, std::string_view key, bool has_states) {
    // The dots that a new batch creates are above this node's watermark, but they may be under a kept one.
    return {nullptr, collect_own(type, key, has_states, nullptr)};
}

void watermarks::note_batch(std::size_t index) {
    for (const kept_mark& each : kept_) {
        if (each.applies_to(index)) {
            // A dot that was refused is a tombstone now, and this node lacks the batch of its removal.
            changed_(index, each.mark.batches);
        }
    }
    // The sweep may have passed this index before the object existed.
    if (sweep_ && incoming_ != nullptr && !incoming_->has(index)) {
        sweep(index);
    }
}

// --- The incoming transfer.

void watermarks::begin_transfer(const crdt::replica_id& sender, const watermark& theirs,
                                bool is_sender_behind) {
    is_sender_behind_ = is_sender_behind;
    if (theirs.batches.leq(joined_.entries())) {
        return;
    }
    const auto earlier = std::ranges::find_if(
        kept_, [&](const kept_mark& each) { return each.sender == sender && each.mark == theirs; });
    incoming_ = earlier != kept_.end() ? &*earlier : &kept_.emplace_back(kept_mark{theirs, sender});
    update_history();
}

join_marks watermarks::for_transfer(std::uint64_t type, std::string_view key) {
    return {incoming_ != nullptr ? &incoming_->mark.dots : nullptr,
            collect_own(type, key, is_sender_behind_, incoming_)};
}

void watermarks::note_transferred(std::uint64_t type, std::string_view key,
                                  std::optional<std::size_t> changed) {
    if (kept_.empty()) {
        return;
    }
    const stored_object* const object = changed ? &objects_.at(*changed) : find(type, key);
    if (object == nullptr) {
        return;
    }
    for (const kept_mark& each : kept_) {
        if (changed && &each != incoming_ && each.applies_to(*changed)) {
            changed_(*changed, each.mark.batches);
        }
    }
    if (incoming_ != nullptr) {
        add_index(incoming_->joined, object->index());
    }
}

bool watermarks::sweep_some() {
    if (incoming_ == nullptr) {
        return true;
    }
    std::size_t& next = sweep_->next;
    net::background_slice slice = objects_.background();
    for (bool has_time = true; has_time && next < objects_.indices(); ++next) {
        if (!incoming_->has(next) && objects_.table().find_at(next) != nullptr) {
            sweep(next);
            has_time = !slice.spend(steps_per_sweep);
        } else if ((next + 1) % passed_indices_per_step == 0) {
            has_time = !slice.spend();
        }
    }
    return next >= objects_.indices();
}

void watermarks::sweep(std::size_t index) {
    const std::vector<std::uint64_t>& omitted = sweep_->omitted;
    if (!omitted.empty() && std::ranges::binary_search(omitted, omission_hash(objects_.at(index)))) {
        return;
    }
    try {
        if (objects_.sweep(index, incoming_->mark.dots)) {
            changed_(index, incoming_->mark.batches);
        }
    } catch (const crdt::decode_error&) {
        // The object's memory is damaged. A repair replaces it, but only once this node has the watermark.
        return;
    }
    add_index(incoming_->joined, index);
}

void watermarks::end_transfer(bool is_complete) {
    const kept_mark* const ended = std::exchange(incoming_, nullptr);
    sweep_.reset();
    if (ended != nullptr && is_complete) {
        raise(ended->mark);
    } else if (ended != nullptr) {
        // Without this, each attempt over a bad link would leave another set of objects.
        drop_if([ended](const kept_mark& each) {
            const bool is_older = &each != ended && each.sender == ended->sender &&
                                  each.mark.dots.leq(ended->mark.dots) &&
                                  each.mark.batches.leq(ended->mark.batches);
            std::size_t index = 0;
            while (is_older && index < each.joined.size() && (!each.joined[index] || ended->has(index))) {
                ++index;
            }
            return is_older && index == each.joined.size();
        });
        if (ended->joined.empty()) {
            drop_if([ended](const kept_mark& each) { return &each == ended; });
        }
    }
    drop_covered();
}

// --- Kept watermarks.

bool watermarks::can_resume(const crdt::replica_id& sender) const noexcept {
    return std::ranges::contains(kept_, sender, &kept_mark::sender);
}

void watermarks::keep(const watermark& mark, const std::function<bool(const stored_object&)>& keeps) {
    kept_mark& added = kept_.emplace_back(kept_mark{mark, objects_.self()});
    for (std::size_t index = 0; index < objects_.indices(); ++index) {
        if (const stored_object* const object = objects_.table().find_at(index);
            object != nullptr && keeps(*object)) {
            add_index(added.joined, index);
        }
    }
    update_history();
}

void watermarks::drop_covered() {
    if (has_kept()) [[unlikely]] {
        drop_if([this](const kept_mark& each) { return each.mark.batches.leq(joined_.entries()); });
    }
}

void watermarks::drop_kept() {
    PHOENIX_ASSERT(incoming_ == nullptr, "a transfer keeps its watermark until it ends", kept_.size());
    drop_if([](const kept_mark& /*each*/) { return true; });
}

void watermarks::drop_if(const std::function<bool(const kept_mark&)>& is_unneeded) {
    const std::size_t dropped = kept_.remove_if([&](const kept_mark& each) {
        const bool is_dropped = is_unneeded(each);
        incoming_ = is_dropped && &each == incoming_ ? nullptr : incoming_;
        return is_dropped;
    });
    if (dropped > 0) {
        update_history();
    }
}

// --- Objects that leave the node.

bool watermarks::exceeds(const batch_vector& known) const noexcept {
    return !own_.batches.leq(known) ||
           std::ranges::any_of(kept_, [&](const kept_mark& each) { return !each.mark.batches.leq(known); });
}

std::unique_ptr<unpacked_object> watermarks::find_tombstones(const stored_object& object,
                                                             const batch_vector& known) const {
    // The dots that such a node lacks may be those that it has skipped.
    if (!objects_.skipped_types().empty()) {
        return nullptr;
    }
    std::unique_ptr<unpacked_object> copy;
    std::unique_ptr<unpacked_object> sum;
    const auto add = [&](const watermark& mark) {
        if (mark.batches.leq(known)) {
            return;
        }
        if (object.is_packed() && copy == nullptr) {
            copy = object.clone();
        }
        add_tombstones(sum, copy != nullptr ? *copy : static_cast<const unpacked_object&>(object), mark);
    };
    add(own_);
    for (const kept_mark& each : kept_) {
        if (each.applies_to(object.index())) {
            add(each.mark);
        }
    }
    return sum;
}

void watermarks::publish(std::size_t index) {
    // The kept watermarks go into the state, since the new batch makes it unnecessary to wait for their batches.
    if (std::unique_ptr<unpacked_object> kept = find_tombstones(objects_.at(index), own_.batches)) {
        const std::uint64_t type = kept->type().id();
        std::vector<std::unique_ptr<unpacked_object>> parts;
        parts.push_back(std::move(kept));
        objects_.join_staged(type, std::move(parts));
    }
    for (kept_mark& each : kept_) {
        if (each.has(index)) {
            add_index(each.published, index);
        }
    }
    if (const std::unique_ptr<unpacked_object> own = find_tombstones(objects_.at(index), {})) {
        objects_.publish(index, *own);
    }
    objects_.publish(index, objects_.at(index));
}

} // namespace phoenix::replication
