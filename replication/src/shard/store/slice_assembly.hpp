// Gathers the slices of one object (crdt/slice.hpp) outside the store, and joins them in one step. Some slices without
// the others may form a state that never existed, such as the reset of a counter without the value that replaced it.
//
//   slice_assembly slices(objects, type, key);
//   slices.add(slice);                           // once per turn
//   slices.finish();
//
// Slices that the store's copy already contains are dropped. If that copy is small, the others are joined, and the
// result replaces it. Otherwise they stay apart, so that each can be freed as soon as it is copied into the store. In both
// cases, the assembly needs no more memory than the store will. The store must collect no garbage meanwhile, or the slices could undo a removal.
// Destroy an unfinished assembly within a crdt::reclaimer::scope. Not thread-safe.
#pragma once

#include <phoenix/replication/detail/store/object_store.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication {

class slice_assembly {
public:
    /// `type` is the id of the version in which the slices are encoded. The store must outlive the assembly.
    slice_assembly(object_store& objects, std::uint64_t type, std::string_view key)
        : objects_(objects), type_(type), key_(key) {}

    slice_assembly(const slice_assembly&) = delete;
    slice_assembly& operator=(const slice_assembly&) = delete;

    ~slice_assembly() { objects_.staged_bytes() -= bytes_; }

    [[nodiscard]] bool is_for(std::uint64_t type, std::string_view key) const noexcept {
        return type == type_ && key == key_;
    }

    /// Skips an unknown type, as object_store::join_state() does. Throws crdt::decode_error. Set `keeps_known` if
    /// finish() may get the sender's watermark, under which the dots of a dropped slice would count as removed.
    void add(const crdt::byte_source& slice, bool keeps_known = false) {
        const object_type* const type = objects_.types().find(type_);
        if (type == nullptr) {
            return objects_.skip_type(type_);
        }
        const stored_object* const own = objects_.find_object(*type, key_);
        const bool is_large = !keeps_known && own != nullptr && own->is_large(crdt::slice_purpose::transfer);
        if (parts_.empty() || (is_large && last_part_bytes_ > 0)) {
            parts_.push_back(type->create(key_));
            last_part_bytes_ = 0;
        }
        if (objects_.stage(*parts_.back(), type_, slice, is_large ? own : nullptr)) {
            const std::size_t bytes = std::max(parts_.back()->heap_bytes({}), last_part_bytes_ + 1);
            const std::size_t added = bytes - std::exchange(last_part_bytes_, bytes);
            bytes_ += added;
            objects_.staged_bytes() += added;
        }
    }

    /// Returns the object's index if the slices contained anything new. Must be the last call.
    std::optional<std::size_t> finish(const join_marks& marks = {}) {
        return !parts_.empty() ? objects_.join_staged(type_, std::move(parts_), marks) : std::nullopt;
    }

private:
    object_store& objects_;
    const std::uint64_t type_;
    const std::string key_;
    std::vector<std::unique_ptr<unpacked_object>> parts_;
    /// The estimated size of all parts, and of the last one. The latter is 0 only while that part is empty.
    std::size_t bytes_ = 0;
    std::size_t last_part_bytes_ = 0;
};

} // namespace phoenix::replication
