// The objects of a store that are unpacked because they were used recently.
//
//   unpacked_object& object = recent.use(table.at(index));  // unpacks it if necessary
//   ...
//   wake_at(recent.pack(now));                              // later, when no references are left
//
// Once the set is full, a new member is only a guest: the next pack() packs it again, while its memory is still in the
// CPU cache. An object becomes a resident if it is needed again so soon that the largest set would have kept it. Such a
// miss raises the capacity, and any other miss lowers it. So the set stays small unless most misses would become hits.
// The capacity also decays with time.
//
// While there are more residents than the capacity, a hand goes round, and packs those that were not used since its
// last visit (the CLOCK algorithm). Large objects leave the set as they are.
//
// A type without a plain form cannot be changed while it is packed, and converting a record costs many times as much as
// changing one field. So such an object is *busy* if it is changed after its creation. It is then packed only after some
// seconds without a change, or if memory is short. Not thread-safe.
#pragma once

#include <phoenix/net/background.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/detail/store/object_table.hpp>
#include <phoenix/replication/detail/store/store_observers.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

namespace phoenix::replication {

class working_set {
public:
    /// A member takes one place. If it was packed, it takes a further place for each this many bytes of its contents,
    /// which bounds the memory that reads can add.
    static constexpr std::size_t place_bytes = 512;

    /// `table` and `observers` must outlive the set. The capacities are numbers of places.
    working_set(object_table& table, const std::vector<erasure_observer*>& observers,
                std::size_t capacity_min, std::size_t capacity_max) noexcept
        : table_(table), observers_(observers), capacity_min_(capacity_min), capacity_max_(capacity_max),
          capacity_(capacity_min) {}

    /// See object_store::set_packing_alert().
    void set_alert(std::function<void()> alert) noexcept { alert_ = std::move(alert); }

    /// Asks for a call of pack().
    void alert() const noexcept {
        if (alert_) {
            alert_();
        }
    }

    /// True if a new member would be a guest.
    [[nodiscard]] bool is_full() const noexcept { return residents_.places >= capacity_min_; }

    /// True once pack() has been called. Only that frees the blocks which packed objects abandon, and the temporary stores
    /// of deltas never call it.
    [[nodiscard]] bool has_packed() const noexcept { return has_packed_; }

    /// Makes an object a member, and returns its unpacked form. The packed form stays in memory until the next pack().
    unpacked_object& admit(stored_object& object);

    /// Like admit(), and records that the object is in demand.
    unpacked_object& use(stored_object& object);

    /// Like use(), but the object always becomes a resident.
    unpacked_object& retain(stored_object& object);

    /// Records that a packed object is written in place. Calls retain() if the set would mostly save such work, and
    /// otherwise returns the object.
    stored_object& retain_if_in_demand(stored_object& packed);

    /// Like admit(), for a change of the state that does not get a change number.
    unpacked_object& admit_for_cleanup(stored_object& object);

    /// Like admit(), but a packed object loses its state instead of being decoded.
    unpacked_object& admit_for_overwrite(stored_object& object);

    /// Must be called before an object leaves the table.
    void erase(stored_object& object) noexcept;

    /// Takes a member out of the set, and packs it if possible. Returns the number of bytes that were encoded.
    std::size_t evict(unpacked_object& object) noexcept;

    /// See object_store::pack().
    net::monotonic_time pack(net::monotonic_time now, bool has_room, net::background_budget* budget) noexcept;

private:
    struct ring {
        /// Adds a member, which the hand will reach last.
        void push(unpacked_object& object) noexcept;
        void erase(unpacked_object& object) noexcept;

        /// The member that is visited next; null if there are none.
        unpacked_object* hand = nullptr;
        std::size_t places = 0;
    };

    /// The work that one pack() may still do.
    struct allowance {
        /// Counts the visit of a member. Returns false if it must be the last.
        [[nodiscard]] bool spend(std::size_t encoded_bytes) noexcept;

        /// The visits that keep pace with new members. They are a part of the requests that caused them.
        std::size_t owed;
        net::background_slice slice;
        bool has_advanced = false;
    };

    [[nodiscard]] static bool is_member(const stored_object& object) noexcept {
        return !object.is_packed() && object.unpacked().next_ != nullptr;
    }

    unpacked_object& link(unpacked_object& object) noexcept;
    /// Adapts the capacity. Returns true if the object was also missed recently.
    [[nodiscard]] bool note_miss(stored_object& object, std::size_t places) noexcept;
    /// Returns null if the object cannot be packed. Avoids encoding large objects in vain.
    [[nodiscard]] const stored_object* pack_if_small(unpacked_object& object);
    /// Evicts members until they have at most `capacity` places, or until only pending ones are left. Returns false if
    /// the allowance ran out.
    [[nodiscard]] bool trim(ring& members, std::size_t capacity, allowance& work) noexcept;
    /// Evicts the busy members that have become idle. Returns like trim().
    [[nodiscard]] bool trim_busy(net::monotonic_time now, allowance& work) noexcept;

    [[nodiscard]] ring& ring_of(const unpacked_object& member) noexcept {
        return member.is_busy_ ? busy_ : member.is_guest_ ? guests_ : residents_;
    }

    object_table& table_;
    const std::vector<erasure_observer*>& observers_;
    const std::size_t capacity_min_;
    const std::size_t capacity_max_;
    std::size_t capacity_;
    ring residents_;
    ring guests_;
    ring busy_;
    bool allows_busy_ = false;
    /// The rest of the hand's round among the busy members, in places, and the time for the next round.
    std::size_t busy_unvisited_ = 0;
    net::monotonic_time busy_due_ = net::no_deadline;
    /// The places of the members that are new since the last pack().
    std::size_t admitted_ = 0;
    /// The current value for stored_object::missed_in_, and the number of misses since it began.
    std::uint8_t epoch_ = 1;
    std::size_t misses_ = 0;
    bool has_packed_ = false;
    /// net::no_deadline while the capacity is at its minimum.
    net::monotonic_time decay_due_ = net::no_deadline;
    std::function<void()> alert_;
    /// Empty between calls.
    crdt::byte_writer buffer_{crdt::large_strings::shared};
};

} // namespace phoenix::replication
