#include "shard/store/working_set.hpp"

#include "shard/store/packed_object.hpp"

#include <algorithm>
#include <chrono>
#include <exception>

namespace phoenix::replication {

namespace {

/// A miss is recent for this many epochs. Together, they have as many misses as the largest set has places.
constexpr std::size_t recent_epochs = 4;
constexpr std::size_t epochs = 255;
/// The capacity halves in about 11 seconds.
constexpr net::nanoseconds capacity_decay_interval = std::chrono::seconds(1);
constexpr std::size_t capacity_decay_divisor = 16;

/// An object with more heap memory, in bytes, is assumed to have too large an encoding.
constexpr std::size_t packable_heap_bytes_max = 32 * stored_object::packed_bytes_max;
/// An object that has had this much is measured again only after its removal: some types are measured by encoding them.
constexpr std::size_t huge_heap_bytes = 256 * stored_object::packed_bytes_max;

constexpr std::size_t places_per_alert = 256;

/// A busy object is packed after one to two of these without a change.
constexpr net::nanoseconds busy_interval = std::chrono::seconds(3);

constexpr std::size_t buffer_kept_bytes = 32UL * 1024;

} // namespace

void working_set::ring::push(unpacked_object& object) noexcept {
    if (hand == nullptr) {
        hand = object.previous_ = &object;
    }
    object.next_ = hand;
    object.previous_ = std::exchange(hand->previous_, &object);
    object.previous_->next_ = &object;
    places += object.places_;
}

void working_set::ring::erase(unpacked_object& object) noexcept {
    if (hand == &object) {
        hand = object.next_ != &object ? object.next_ : nullptr;
    }
    object.previous_->next_ = object.next_;
    object.next_->previous_ = object.previous_;
    object.next_ = object.previous_ = nullptr;
    places -= object.places_;
}

unpacked_object& working_set::admit(stored_object& object) {
    if (!object.is_packed()) {
        return link(static_cast<unpacked_object&>(object));
    }
    std::unique_ptr<unpacked_object> unpacked = object.clone();
    if (object.is_pending() && !object.has_plain_change()) {
        crdt::byte_writer delta;
        object.write_pending(delta);
        const std::unique_ptr<unpacked_object> change = object.type().create({});
        change->read_packed(delta.bytes());
        unpacked->publish(*change);
    }
    if (const std::size_t packed_bytes = object.block_bytes(); packed_bytes > place_bytes / 4) {
        const std::size_t bytes = packed_bytes + unpacked->heap_bytes({.samples = 16});
        unpacked->places_ =
            static_cast<std::uint16_t>(1 + std::min(bytes, packable_heap_bytes_max) / place_bytes);
    }
    return link(table_.unpack(object, std::move(unpacked)));
}

unpacked_object& working_set::use(stored_object& object) {
    // Large objects count too, since each of their evictions may cost a measurement.
    const bool is_miss = !is_member(object) && object.changed() != 0;
    unpacked_object& member = admit(object);
    member.is_used_ = true;
    return is_miss && note_miss(member, member.places_) ? retain(member) : member;
}

unpacked_object& working_set::retain(stored_object& object) {
    unpacked_object& member = admit(object);
    if (std::exchange(member.is_guest_, false)) {
        guests_.erase(member);
        residents_.push(member);
    }
    member.is_used_ = true;
    return member;
}

stored_object& working_set::retain_if_in_demand(stored_object& packed) {
    // The capacity is this far ahead only while most misses are recent ones. Without the margin, each recent miss would
    // unpack one object and evict another.
    constexpr std::size_t margin = 64;
    const bool is_wanted =
        !packed.is_pending() && note_miss(packed, 1) && capacity_ >= residents_.places + margin;
    return is_wanted ? retain(packed) : packed;
}

bool working_set::note_miss(stored_object& object, std::size_t places) noexcept {
    const bool is_recent =
        object.missed_in_ != 0 && (epoch_ + epochs - object.missed_in_) % epochs < recent_epochs;
    object.missed_in_ = epoch_;
    misses_ += places;
    if (misses_ > capacity_max_ / recent_epochs) {
        misses_ = 0;
        epoch_ = static_cast<std::uint8_t>(epoch_ % epochs + 1);
    }
    if (is_recent) {
        capacity_ += std::min(places, capacity_max_ - capacity_);
    } else {
        capacity_ -= std::min(places, capacity_ - capacity_min_);
    }
    return is_recent;
}

unpacked_object& working_set::admit_for_cleanup(stored_object& object) {
    unpacked_object& member = admit(object);
    member.is_cleaned_ = true;
    return member;
}

unpacked_object& working_set::admit_for_overwrite(stored_object& object) {
    return object.is_packed() ? link(table_.unpack(object, object.type().create(object.key())))
                              : admit(object);
}

unpacked_object& working_set::link(unpacked_object& object) noexcept {
    if (is_member(object)) {
        return object;
    }
    object.is_guest_ = is_full();
    (object.is_guest_ ? guests_ : residents_).push(object);
    admitted_ += object.places_;
    if (admitted_ % places_per_alert < object.places_ && object.is_guest_) {
        alert();
    }
    return object;
}

void working_set::erase(stored_object& object) noexcept {
    if (is_member(object)) {
        auto& member = static_cast<unpacked_object&>(object);
        ring_of(member).erase(member);
        member.is_used_ = member.is_busy_ = member.is_rewritten_ = false;
        member.places_ = 1;
    }
}

const stored_object* working_set::pack_if_small(unpacked_object& object) {
    if (const stored_object* const origin = table_.origin_of(object);
        origin != nullptr && origin->changed() == object.changed() && !object.is_cleaned_) {
        return &table_.pack(object, nullptr);
    }
    if (object.has_pending_delta() || (object.rejected_change_ == object.changed() && !object.is_cleaned_)) {
        return nullptr;
    }
    const std::size_t before = object.is_removed() ? 0 : object.rejected_bytes_;
    if (before == huge_heap_bytes) {
        return nullptr;
    }
    const std::size_t owned = std::clamp<std::size_t>(object.heap_bytes({.samples = 16}), 1, huge_heap_bytes);
    object.rejected_change_ = object.changed();
    if (before != 0 && owned >= before - before / 8 && owned < huge_heap_bytes) {
        return nullptr;
    }
    object.rejected_bytes_ = static_cast<std::uint32_t>(owned);
    // The functions for packed objects would show the content that a restart hides.
    if (owned > packable_heap_bytes_max || object.has_restarts()) {
        return nullptr;
    }
    object.write_state(buffer_);
    if (buffer_.size() > stored_object::packed_bytes_max || !buffer_.is_flat()) {
        return nullptr;
    }
    const packed_contents contents{.type = object.type(),
                                   .key = object.key(),
                                   .state = buffer_.bytes(),
                                   .deadline = object.deadline(),
                                   .has_garbage = object.has_garbage(),
                                   .can_expire = object.is_expired(UINT64_MAX - 1)};
    return contents.fit_a_block() ? &table_.pack(object, &contents) : nullptr;
}

std::size_t working_set::evict(unpacked_object& object) noexcept {
    erase(object);
    const stored_object* packed = nullptr;
    try {
        packed = pack_if_small(object);
    } catch (const std::exception&) { // NOLINT(bugprone-empty-catch)
        // The object stays unpacked.
    }
    if (packed != nullptr) {
        for (erasure_observer* const each : observers_) {
            each->packed(*packed);
        }
    } else {
        table_.drop_origin(object);
        object.is_cleaned_ = false;
    }
    const std::size_t encoded = buffer_.size();
    buffer_.clear();
    if (buffer_.capacity() > buffer_kept_bytes) {
        buffer_ = crdt::byte_writer(crdt::large_strings::shared);
    }
    return encoded;
}

bool working_set::allowance::spend(std::size_t encoded_bytes) noexcept {
    if (owed > 0) {
        --owed;
        return true;
    }
    return !slice.spend(2 * net::background_slice::steps_for_bytes(encoded_bytes));
}

bool working_set::trim(ring& members, std::size_t capacity, allowance& work) noexcept {
    // Two rounds reach every resident that is not pending.
    for (std::size_t visits = (&members == &residents_ ? 2 : 1) * members.places;
         visits > 0 && members.places > capacity; --visits) {
        std::size_t encoded = 0;
        unpacked_object& object = *std::exchange(members.hand, members.hand->next_);
        if (!object.is_pending()) {
            work.has_advanced = true;
            if (allows_busy_ && object.is_rewritten_ && object.type().plain() == nullptr &&
                !object.is_removed()) {
                members.erase(object);
                object.is_guest_ = false;
                object.is_busy_ = true;
                busy_.push(object);
            } else if (!std::exchange(object.is_used_, false) || &members != &residents_) {
                encoded = evict(object);
            }
        }
        if (!work.spend(encoded)) {
            return members.places <= capacity;
        }
    }
    return true;
}

bool working_set::trim_busy(net::monotonic_time now, allowance& work) noexcept {
    if (!allows_busy_) {
        return trim(busy_, 0, work);
    }
    if (busy_due_ <= now) {
        busy_unvisited_ = busy_.places;
        busy_due_ = net::no_deadline;
    }
    while (busy_unvisited_ > 0 && busy_.hand != nullptr) {
        unpacked_object& object = *std::exchange(busy_.hand, busy_.hand->next_);
        busy_unvisited_ -= std::min<std::size_t>(busy_unvisited_, object.places_);
        work.has_advanced = true;
        const bool is_idle = !std::exchange(object.is_rewritten_, false) && !object.is_pending();
        if (!work.spend(is_idle ? evict(object) : 0)) {
            return false;
        }
    }
    busy_unvisited_ = 0;
    busy_due_ = std::min(busy_due_, net::later(now, busy_interval));
    return true;
}

net::monotonic_time working_set::pack(net::monotonic_time now, bool has_room,
                                      net::background_budget* budget) noexcept {
    if (now >= decay_due_) {
        capacity_ -= std::min(capacity_ / capacity_decay_divisor + 1, capacity_ - capacity_min_);
        decay_due_ = net::no_deadline;
    }
    if (capacity_ > capacity_min_ && decay_due_ == net::no_deadline) {
        decay_due_ = net::later(now, capacity_decay_interval);
    }
    has_packed_ = true;
    // A set with a fixed capacity has no further members.
    allows_busy_ = has_room && capacity_min_ < capacity_max_;
    allowance work{2 * std::exchange(admitted_, 0), net::background_slice(budget)};
    const bool is_done = (guests_.places == 0 || trim(guests_, 0, work)) &&
                         (residents_.places <= capacity_ || trim(residents_, capacity_, work)) &&
                         (busy_.places == 0 || trim_busy(now, work));
    busy_due_ = busy_.places == 0 || !allows_busy_ ? net::no_deadline : busy_due_;
    if (table_.needs_tidying()) {
        table_.tidy();
    }
    return (!is_done && work.has_advanced) || table_.needs_tidying() ? now : std::min(decay_due_, busy_due_);
}

} // namespace phoenix::replication
