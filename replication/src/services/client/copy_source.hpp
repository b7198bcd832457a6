// The recent history of a store, which the streams of all clients share (copy_stream.hpp).
//
//   copy_source source(objects, bytes_max);
//   ...                                                  // the store changes
//   const auto places = source.changed_since(number);
//   const auto delta = source.delta_since(object, number, version);
//
// The history has three bounded parts: the places of the latest changes, the deltas of large objects, and the keys of
// erased objects. It never delays the store. Numbers are those of object_store::changes(). Not thread-safe.
#pragma once

#include <phoenix/crdt/detail/byte_rope.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/detail/store/store_observers.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication {

class copy_source final : private change_observer, private erasure_observer, private delta_observer {
public:
    using encoding = std::shared_ptr<const crdt::byte_rope>;

    struct erasure {
        const object_type* type;
        std::string key;
        /// The number of the object's last change.
        std::uint64_t changed;
    };

    /// `objects` must outlive the source. Deltas and erasures each get half of `bytes_max`.
    copy_source(object_store& objects, std::size_t bytes_max);
    copy_source(const copy_source&) = delete;
    copy_source& operator=(const copy_source&) = delete;
    ~copy_source() override;

    [[nodiscard]] const object_store& objects() const noexcept { return objects_; }

    /// Returns the places of the changes after `number`, ascending; nothing if the store must be searched instead.
    [[nodiscard]] std::optional<std::vector<std::uint32_t>> changed_since(std::uint64_t number) const;

    /// Returns an object's state in the version with this id. If it is large, its deltas are kept from now on.
    [[nodiscard]] encoding state_of(const stored_object& object, std::uint64_t version);

    /// Returns the next slice of a large collection, whose deltas are kept from now on. `bytes` is the size of the
    /// slices so far, and is updated.
    [[nodiscard]] encoding slice_of(const stored_object& object, std::uint64_t version,
                                    crdt::slice_cursor& cursor, std::size_t& bytes);

    /// Returns the join of an object's changes after `number`; null if the whole state must be sent.
    [[nodiscard]] encoding delta_since(const stored_object& object, std::uint64_t number,
                                       std::uint64_t version);

    /// The position of the next erasure.
    [[nodiscard]] std::uint64_t erasures_end() const noexcept { return erasures_dropped_ + erasures_.size(); }

    /// Returns the erasure at `position`, and advances that; null at the end. The reader has the changes up to number
    /// `covered`. Throws errc::limit_exceeded if it may need an erasure that is no longer kept.
    [[nodiscard]] const erasure* next_erasure(std::uint64_t& position, std::uint64_t covered) const;

private:
    struct large_object {
        /// All changes after this number are in `deltas_`, or in the object's pending delta.
        std::uint64_t complete_after = 0;
        /// The change that joined() has reported last.
        std::uint64_t last_joined = 0;
        /// Once the deltas outweigh the state, clients get the whole state again. That at most doubles the traffic, and
        /// rids their copies of the tombstones that this node has collected.
        std::size_t state_bytes = 0;
        std::size_t delta_bytes = 0;
        /// The state that is being sent, with the number of its last change and its version.
        std::weak_ptr<const crdt::byte_rope> state = {};
        std::pair<std::uint64_t, std::uint64_t> state_id = {};
    };

    /// Deltas by the place of their object, and the number of their last change.
    using delta_map = std::multimap<std::pair<std::size_t, std::uint64_t>, std::vector<std::byte>>;

    void changed_locally(const stored_object& object) noexcept override { record_change(object, true); }

    void changed_remotely(const stored_object& object) noexcept override { record_change(object, false); }

    void erasing(const stored_object& object) noexcept override;
    void joined(const stored_object& object, std::span<const std::byte> delta) noexcept override;
    void settling(const stored_object& object) noexcept override;
    void record_change(const stored_object& object, bool is_local) noexcept;
    void record_delta(const stored_object& object, std::span<const std::byte> delta) noexcept;
    void drop_erasures(std::size_t bytes_max) noexcept;

    object_store& objects_;
    const std::size_t part_bytes_max_;

    /// A ring with the places of the changes after `recent_after_`, up to `recent_last_`.
    std::array<std::uint32_t, 1024> recent_{};
    std::uint64_t recent_after_;
    std::uint64_t recent_last_;

    /// By place.
    std::map<std::size_t, large_object> large_;
    delta_map deltas_;
    /// Oldest first.
    std::deque<delta_map::iterator> delta_order_;
    std::size_t delta_bytes_ = 0;

    std::deque<erasure> erasures_;
    std::size_t erasure_bytes_ = 0;
    std::uint64_t erasures_dropped_ = 0;
    /// The highest erasure::changed among the dropped erasures.
    std::uint64_t dropped_change_ = 0;
};

} // namespace phoenix::replication
