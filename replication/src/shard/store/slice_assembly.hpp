// Gathers the slices of one object (crdt/slice.hpp) outside the store, and joins them in one step. Some slices without
// the others may form a state that never existed, such as the reset of a counter without the value that replaced it.
//
//   slice_assembly slices(objects, type, key);
//   slices.add(objects, slice);                  // once per turn
//   slices.finish(objects);
//
// Slices that the store's copy already contains are dropped, and the others are joined. So the assembly needs no more
// memory than the store would. The store must collect no garbage meanwhile, or the slices could undo a removal.
// Destroy an unfinished assembly within a crdt::reclaimer::scope. Not thread-safe.
#pragma once

#include <phoenix/replication/detail/store/object_store.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

namespace phoenix::replication {

class slice_assembly {
public:
    /// `type` is the id of the version in which the slices are encoded.
    slice_assembly(const object_store& objects, std::uint64_t type, std::string_view key) : type_(type) {
        if (const object_type* const known = objects.types().find(type)) {
            gathered_ = known->create(key);
        }
    }

    /// Skips an unknown type, as object_store::join_state() does. Throws crdt::decode_error.
    void add(object_store& objects, const crdt::byte_source& slice) {
        if (gathered_ == nullptr) {
            return objects.skip_type(type_);
        }
        const stored_object* const own = objects.find_object(gathered_->type(), gathered_->key());
        const bool is_large = own != nullptr && own->is_large(crdt::slice_purpose::transfer);
        objects.stage(*gathered_, type_, slice, is_large ? own : nullptr);
    }

    /// Returns the object's index if the slices contained anything new. Must be the last call.
    std::optional<std::size_t> finish(object_store& objects) {
        return gathered_ != nullptr ? objects.join_staged(type_, std::move(gathered_)) : std::nullopt;
    }

private:
    std::uint64_t type_;
    /// Null if the type is unknown.
    std::unique_ptr<unpacked_object> gathered_;
};

} // namespace phoenix::replication
