// The compact form of a small object: one block with the header, the key and the encoded state.
//
//   const object_slabs::handle block = packed_object::write(slabs, 0, {type, key, encoded_state});
//   slabs.at(block).write_state(out);                           // copies bytes
//   auto again = slabs.at(block).clone();                       // a typed_object
//
// The header is followed by the key, and the deadline if there is one. The state takes the rest, except for the spare
// bytes.
//
// Most of a small state consists of incarnations and timestamps, which are varints of eight bytes. They are called
// words here. If the first word is near the beginning, the state up to the byte after it is the prefix of the
// packed_kind, and is left out. A word that repeats the first or the previous one is left out, too. Each such repeat is
// stored as the number of literal bytes before the word, the distance to the original word, and those literal bytes.
// This form exists only in memory.
//
// Functions that need the state decode a temporary copy, unless its plain form suffices (plain_codec.hpp).
#pragma once

#include <phoenix/crdt/detail/plain_form.hpp>
#include <phoenix/replication/detail/store/object_slabs.hpp>
#include <phoenix/replication/detail/store/stored_object.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string_view>

namespace phoenix::replication {

/// The contents of a block.
struct packed_contents {
    const object_type& type;
    std::string_view key;
    std::span<const std::byte> state;
    std::uint64_t deadline = UINT64_MAX;
    bool has_garbage = false;
    /// Also set for a type that implements expiry by itself, and thus has no deadline here.
    bool can_expire = false;

    [[nodiscard]] static packed_contents of(const object_type& type, std::string_view key,
                                            std::span<const std::byte> state,
                                            const crdt::detail::plain_facts& facts) noexcept {
        return {type, key, state, facts.deadline, facts.has_garbage, facts.deadline != UINT64_MAX};
    }

    [[nodiscard]] bool fit_a_block() const noexcept {
        return state.size() <= stored_object::packed_bytes_max &&
               key.size() <= stored_object::packed_key_bytes_max;
    }
};

class packed_object final : public stored_object {
public:
    /// Precondition: the object is packed.
    [[nodiscard]] static const packed_object& from(const stored_object& object) noexcept {
        return static_cast<const packed_object&>(object);
    }

    /// Writes the contents into the block `old` if they fit it, and otherwise into a new one, which has no entry yet.
    /// `old` may be 0. The key may lie in that block. Throws std::bad_alloc before any change.
    [[nodiscard]] static object_slabs::handle write(object_slabs& slabs, object_slabs::handle old,
                                                    const packed_contents& contents);

private:
    friend class stored_object;

    [[nodiscard]] const std::byte* after_key() const noexcept {
        return reinterpret_cast<const std::byte*>(this + 1) + key_bytes_;
    }
};

} // namespace phoenix::replication
