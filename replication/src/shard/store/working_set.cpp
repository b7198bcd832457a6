#include "shard/store/working_set.hpp"

#include <phoenix/replication/detail/scope_exit.hpp>

#include "shard/store/packed_object.hpp"

#include <algorithm>
#include <chrono>
#include <exception>

namespace phoenix::replication {

namespace {

/// Each object that is needed again makes room for this many. So only a few percent of the objects in regular use are
/// packed in vain before all of them fit.
constexpr std::size_t capacity_per_miss = 32;
constexpr std::size_t misses_kept_max = 8192;
/// The capacity halves in about 11 seconds.
constexpr net::nanoseconds capacity_decay_interval = std::chrono::seconds(1);
constexpr std::size_t capacity_decay_divisor = 16;

/// An object with more heap memory, in bytes, is assumed to have too large an encoding.
constexpr std::size_t packable_heap_bytes_max = 32 * stored_object::packed_bytes_max;
/// An object that has had this much is measured again only after its removal: some types are measured by encoding them.
constexpr std::size_t huge_heap_bytes = 256 * stored_object::packed_bytes_max;

constexpr std::size_t places_per_alert = 256;

/// The work of one pack(), in encoded bytes. It exceeds the minimum only to keep pace with new members.
constexpr std::size_t packing_work_min = 32UL * 1024;
constexpr std::size_t packing_work_max = 1024UL * 1024;
constexpr std::size_t packing_work_per_visit = 32;

} // namespace

unpacked_object& working_set::admit(stored_object& object) {
    if (!object.is_packed()) {
        return link(static_cast<unpacked_object&>(object));
    }
    std::unique_ptr<stored_object> unpacked = object.clone();
    if (const std::size_t packed_bytes = object.block_bytes(); packed_bytes > place_bytes / 4) {
        const std::size_t bytes = packed_bytes + unpacked->heap_bytes({.samples = 16});
        static_cast<unpacked_object&>(*unpacked).places_ =
            static_cast<std::uint16_t>(1 + std::min(bytes, packable_heap_bytes_max) / place_bytes);
    }
    return replace(object, std::move(unpacked));
}

unpacked_object& working_set::use(stored_object& object) {
    // Large objects count too, since each of their evictions may cost a measurement.
    const bool was_evicted = object.is_packed() || (object.changed() != 0 &&
                                                    static_cast<unpacked_object&>(object).next_ == nullptr);
    if (was_evicted && !object.is_removed() && missed_.size() < misses_kept_max) {
        missed_.push_back(object.index_);
    }
    unpacked_object& member = admit(object);
    member.is_used_ = true;
    return member;
}

unpacked_object& working_set::admit_for_cleanup(stored_object& object) {
    unpacked_object& member = admit(object);
    member.is_cleaned_ = true;
    return member;
}

unpacked_object& working_set::admit_for_overwrite(stored_object& object) {
    return object.is_packed() ? replace(object, object.type().create(object.key())) : admit(object);
}

unpacked_object& working_set::replace(const stored_object& packed,
                                      std::unique_ptr<stored_object> unpacked) noexcept {
    auto& member = static_cast<unpacked_object&>(*unpacked);
    member.packed_ = table_.replace(packed.index(), std::move(unpacked));
    return link(member);
}

unpacked_object& working_set::link(unpacked_object& object) noexcept {
    if (object.next_ != nullptr) {
        return object;
    }
    if (hand_ == nullptr) {
        hand_ = object.previous_ = &object;
    }
    object.next_ = hand_;
    object.previous_ = std::exchange(hand_->previous_, &object);
    object.previous_->next_ = &object;
    size_ += object.places_;
    admitted_ += object.places_;
    if (admitted_ % places_per_alert < object.places_ && size_ > capacity_min_ && alert_) {
        alert_();
    }
    return object;
}

void working_set::erase(stored_object& object) noexcept {
    if (object.is_packed()) {
        return;
    }
    auto& member = static_cast<unpacked_object&>(object);
    if (member.next_ == nullptr) {
        return;
    }
    if (hand_ == &member) {
        hand_ = member.next_ != &member ? member.next_ : nullptr;
    }
    member.previous_->next_ = member.next_;
    member.next_->previous_ = member.previous_;
    member.next_ = member.previous_ = nullptr;
    member.is_used_ = false;
    size_ -= std::exchange(member.places_, 1);
}

std::unique_ptr<stored_object> working_set::pack_if_small(unpacked_object& object) {
    if (!object.is_packable() || (object.rejected_change_ == object.changed() && !object.is_cleaned_)) {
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
    if (owned > packable_heap_bytes_max) {
        return nullptr;
    }
    object.write_state(buffer_);
    return packed_object::pack(object, buffer_);
}

void working_set::keep_encoding(unpacked_object& object, std::span<const std::byte> state) noexcept {
    if (size_ <= capacity_ || state.size() > stored_object::packed_bytes_max || !object.is_packable()) {
        return;
    }
    try {
        buffer_.write_raw(state);
        object.packed_ = packed_object::pack(object, buffer_);
        if (object.packed_ != nullptr) {
            object.packed_->changed_ = object.changed();
        }
    } catch (const std::exception&) { // NOLINT(bugprone-empty-catch)
        // The object is encoded when it is evicted.
    }
    buffer_.clear();
}

std::size_t working_set::evict(unpacked_object& object) noexcept {
    erase(object);
    std::unique_ptr<stored_object> packed = std::move(object.packed_);
    if (packed == nullptr || packed->changed() != object.changed() || object.is_cleaned_) {
        packed.reset();
        try {
            packed = pack_if_small(object);
        } catch (const std::exception&) { // NOLINT(bugprone-empty-catch)
            // The object stays unpacked.
        }
    }
    object.is_cleaned_ = false;
    if (packed != nullptr) {
        const stored_object& successor = *packed;
        table_.replace(object.index(), std::move(packed)).reset();
        for (erasure_observer* const each : observers_) {
            each->packed(successor);
        }
    }
    const std::size_t encoded = buffer_.size();
    buffer_.clear();
    if (buffer_.capacity() > packing_work_min) {
        buffer_ = crdt::byte_writer(crdt::large_strings::shared);
    }
    return encoded;
}

void working_set::adapt_capacity(net::monotonic_time now) noexcept {
    if (now >= decay_due_) {
        capacity_ = std::max(capacity_min_, capacity_ - capacity_ / capacity_decay_divisor - 1);
        decay_due_ = net::no_deadline;
    }
    for (const std::uint32_t index : missed_) {
        // Deleting many objects is no reason to keep more of them unpacked.
        if (const stored_object* const object = table_.find_at(index);
            object != nullptr && !object->is_removed()) {
            capacity_ += std::min(capacity_per_miss, capacity_max_ - capacity_);
        }
    }
    missed_.clear();
    if (capacity_ > capacity_min_ && decay_due_ == net::no_deadline) {
        decay_due_ = net::later(now, capacity_decay_interval);
    }
}

net::monotonic_time working_set::pack(net::monotonic_time now) noexcept {
    adapt_capacity(now);
    // The first use earns no second round, or new members could push out those in constant use.
    unpacked_object* recent = hand_;
    for (std::size_t left = std::min({admitted_, size_, packing_work_max / packing_work_per_visit}); left > 0;
         left -= std::min<std::size_t>(left, recent->places_)) {
        recent = recent->previous_;
        recent->is_used_ = false;
    }
    admitted_ = 0;
    const scope_exit at_end([this] { size_after_packing_ = size_; });
    std::size_t work = 0;
    bool has_advanced = false;
    // Two rounds reach every member that is not pending.
    for (std::size_t visits = 2 * size_; visits > 0 && size_ > capacity_; --visits) {
        if (work >= (size_ > size_after_packing_ ? packing_work_max : packing_work_min)) {
            return has_advanced ? now : decay_due_;
        }
        work += packing_work_per_visit;
        unpacked_object& object = *std::exchange(hand_, hand_->next_);
        if (object.is_pending_) {
            continue;
        }
        has_advanced = true;
        if (object.is_used_) {
            object.is_used_ = false;
        } else {
            work += packing_work_per_visit + evict(object);
        }
    }
    return decay_due_;
}

} // namespace phoenix::replication
