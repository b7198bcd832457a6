// The objects of a store that stay unpacked because they were used recently.
//
//   stored_object& object = recent.use(table.at(index));    // unpacks it if necessary
//   ...
//   wake_at(recent.pack(now));                              // later, when no references are left
//
// The members form a ring. While there are more than the capacity, a hand goes round, and packs those that were not
// used since its last visit (the CLOCK algorithm). The capacity adapts: it grows whenever a packed object is needed
// again, and decays with time. So a bulk load keeps few objects unpacked, but repeated work on the same objects soon
// stops paying for conversions. Large objects leave the ring as they are. Not thread-safe.
#pragma once

#include <phoenix/net/time.hpp>
#include <phoenix/replication/detail/store/object_table.hpp>
#include <phoenix/replication/detail/store/store_observers.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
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

    /// Makes an object a member, and returns its unpacked form. The packed form stays in memory until the next pack().
    unpacked_object& admit(stored_object& object);

    /// Like admit(), and records that the object is in demand.
    unpacked_object& use(stored_object& object);

    /// Like admit(), for a change of the state that does not get a change number.
    unpacked_object& admit_for_cleanup(stored_object& object);

    /// Like admit(), but a packed object loses its state instead of being decoded.
    unpacked_object& admit_for_overwrite(stored_object& object);

    /// Offers the bytes from which a new member was decoded. If the set is full, they are kept for packing the member.
    void keep_encoding(unpacked_object& object, std::span<const std::byte> state) noexcept;

    /// Must be called before an object leaves the table.
    void erase(stored_object& object) noexcept;

    /// Takes a member out of the set, and packs it if possible. Returns the number of bytes that were encoded.
    std::size_t evict(unpacked_object& object) noexcept;

    /// See object_store::pack().
    net::monotonic_time pack(net::monotonic_time now) noexcept;

private:
    /// Puts `unpacked` into the place of `packed`.
    unpacked_object& replace(const stored_object& packed, std::unique_ptr<stored_object> unpacked) noexcept;
    unpacked_object& link(unpacked_object& object) noexcept;
    /// Returns null if the object cannot be packed. Avoids encoding large objects in vain.
    [[nodiscard]] std::unique_ptr<stored_object> pack_if_small(unpacked_object& object);
    void adapt_capacity(net::monotonic_time now) noexcept;

    object_table& table_;
    const std::vector<erasure_observer*>& observers_;
    const std::size_t capacity_min_;
    const std::size_t capacity_max_;
    std::size_t capacity_;
    /// The member that is visited next; null if there are none.
    unpacked_object* hand_ = nullptr;
    /// The places of all members.
    std::size_t size_ = 0;
    std::size_t size_after_packing_ = 0;
    /// The places of the members that are new since the last pack().
    std::size_t admitted_ = 0;
    /// The indices of objects that use() has brought back since the last pack().
    std::vector<std::uint32_t> missed_;
    /// net::no_deadline while the capacity is at its minimum.
    net::monotonic_time decay_due_ = net::no_deadline;
    std::function<void()> alert_;
    /// Empty between calls.
    crdt::byte_writer buffer_{crdt::large_strings::shared};
};

} // namespace phoenix::replication
