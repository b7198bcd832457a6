#include "shard/store/packed_object.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/type_registry.hpp>

#include <algorithm>
#include <bit>
#include <cstring>

namespace phoenix::replication {

static_assert(sizeof(packed_object) == 16 && alignof(packed_object) == 4,
              "key() expects the key right after the header, and blocks have no padding");
static_assert(std::endian::native == std::endian::little, "find_word() reads eight bytes as one number");

namespace {

constexpr std::size_t word_bytes = 8;
/// The range of stored_object::spare_bytes_.
constexpr std::size_t spare_bytes_max = 15;
/// The first byte of a repeat has this bit if another repeat follows.
constexpr std::size_t further_repeat = 0x80;

[[nodiscard]] std::uint64_t word_at(const std::byte* bytes) noexcept {
    std::uint64_t word = 0;
    std::memcpy(&word, bytes, sizeof word);
    return word;
}

/// Returns the position of the first word at or after `from`; the size of the state if there is none. Other bytes that
/// happen to look like a word do no harm.
[[nodiscard]] std::size_t find_word(std::span<const std::byte> state, std::size_t from) noexcept {
    while (from + word_bytes <= state.size()) {
        const std::uint64_t ends = ~word_at(&state[from]) & 0x8080'8080'8080'8080;
        if (ends == std::uint64_t{1} << 63) {
            return from;
        }
        from += ends != 0 ? word_bytes - static_cast<std::size_t>(std::countl_zero(ends)) / 8 : 1;
    }
    return state.size();
}

/// Writes the state after its prefix into `room`, without the repeats. Returns nothing if it has none.
[[nodiscard]] std::span<const std::byte> drop_repeats(std::span<const std::byte> state,
                                                      std::size_t first_word, std::size_t prefix_bytes,
                                                      stored_object::state_buffer& room) noexcept {
    std::byte* next = room.data();
    std::byte* last_repeat = nullptr;
    std::size_t copied = prefix_bytes;
    std::size_t previous = first_word;
    for (std::size_t at = first_word; (at = find_word(state, at + word_bytes)) < state.size();
         previous = at) {
        const std::uint64_t word = word_at(&state[at]);
        const std::size_t original = word == word_at(&state[previous]) ? previous : first_word;
        if (word == word_at(&state[original]) && at >= copied && at - copied < further_repeat &&
            at - original <= UINT8_MAX) {
            last_repeat = next;
            *next++ = static_cast<std::byte>((at - copied) | further_repeat);
            *next++ = static_cast<std::byte>(at - original);
            next = std::copy(&state[copied], &state[at], next);
            copied = at + word_bytes;
        }
    }
    if (last_repeat == nullptr) {
        return {};
    }
    *last_repeat &= ~std::byte{further_repeat};
    return {room.data(), std::copy(state.data() + copied, state.data() + state.size(), next)};
}

/// Reverses drop_repeats() up to the last repeat, and removes those bytes from `stored`. `size` is the number of bytes
/// in `room`, and the result is its new value. Stops at damaged bytes, so that they only give a wrong state.
[[nodiscard]] std::size_t restore_repeats(std::span<const std::byte>& stored,
                                          stored_object::state_buffer& room, std::size_t size) noexcept {
    for (bool has_more = true; has_more && stored.size() >= 2;) {
        has_more = std::to_integer<std::size_t>(stored[0]) >= further_repeat;
        const std::size_t literals = std::to_integer<std::size_t>(stored[0]) % further_repeat;
        const auto distance = std::to_integer<std::size_t>(stored[1]);
        if (2 + literals > stored.size() || size + literals + word_bytes > room.size() ||
            distance > size + literals) {
            break;
        }
        std::memcpy(&room[size], stored.data() + 2, literals);
        size += literals;
        std::memmove(&room[size], &room[size - distance], word_bytes);
        size += word_bytes;
        stored = stored.subspan(2 + literals);
    }
    return size;
}

/// Larger blocks have coarser sizes, so that there are few kinds.
[[nodiscard]] std::size_t block_bytes_for(std::size_t bytes) noexcept {
    const std::size_t step = bytes <= 128 ? 4 : bytes <= 256 ? 8 : 16;
    return (bytes + step - 1) & ~(step - 1);
}

} // namespace

object_slabs::handle packed_object::write(object_slabs& slabs, object_slabs::handle old,
                                          const packed_contents& contents) {
    PHOENIX_ASSERT(contents.fit_a_block(), "only small objects are packed", contents.state.size());
    const std::span<const std::byte> state = contents.state;
    const packed_kind* const old_kind = old != 0 ? &slabs.at(old).kind() : nullptr;
    const std::size_t first_word = find_word(state, 0);
    packed_kind wanted{&contents.type};
    // The byte after a writer's id is a count or a mask, which has few different values.
    if (first_word + word_bytes < std::min(state.size(), packed_kind::prefix_bytes_max)) {
        wanted.prefix_bytes = first_word + word_bytes + 1;
        std::memcpy(wanted.prefix.data(), state.data(), wanted.prefix_bytes);
    }
    const auto has_old_prefix = [&] {
        return old_kind != nullptr &&
               std::memcmp(old_kind->prefix.data(), wanted.prefix.data(), wanted.prefix.size()) == 0;
    };
    if (!has_old_prefix() && !slabs.may_share_prefix(wanted)) {
        wanted = {&contents.type};
    }

    state_buffer room;
    const std::span<const std::byte> shortened = drop_repeats(state, first_word, wanted.prefix_bytes, room);
    const std::span<const std::byte> rest =
        shortened.empty() ? state.subspan(wanted.prefix_bytes) : shortened;
    const bool has_deadline = contents.deadline != UINT64_MAX;
    const std::size_t bytes = sizeof(packed_object) + contents.key.size() +
                              (has_deadline ? sizeof contents.deadline : 0) + rest.size();
    const bool fits_old = has_old_prefix() && bytes <= old_kind->block_bytes &&
                          old_kind->block_bytes - bytes <= spare_bytes_max;
    wanted.block_bytes = fits_old ? old_kind->block_bytes : block_bytes_for(bytes);
    const object_slabs::handle block = fits_old ? old : slabs.allocate(wanted);

    stored_object& header = slabs.at(block);
    header.has_garbage_ = contents.has_garbage;
    header.can_expire_ = contents.can_expire;
    header.has_deadline_ = has_deadline;
    header.has_repeats_ = !shortened.empty();
    header.key_bytes_ = static_cast<std::uint8_t>(contents.key.size());
    header.spare_bytes_ = static_cast<std::uint32_t>(wanted.block_bytes - bytes) & 0xfU;
    char* const key = reinterpret_cast<char*>(&header + 1);
    if (!fits_old) {
        contents.key.copy(key, contents.key.size());
    }
    auto* next = reinterpret_cast<std::byte*>(key + contents.key.size());
    if (has_deadline) {
        std::memcpy(next, &contents.deadline, sizeof contents.deadline);
        next += sizeof contents.deadline;
    }
    std::copy(rest.data(), rest.data() + rest.size(), next);
    return block;
}

// --- The functions of both forms.

void stored_object::copy_entry(const stored_object& original) noexcept {
    index_ = original.index_;
    changed_low_ = original.changed_low_;
    changed_high_ = original.changed_high_;
    missed_in_ = original.missed_in_;
    is_pending_ = original.is_pending_;
    has_plain_change_ = original.has_plain_change_;
    is_watched_ = original.is_watched_;
    is_removed_ = original.is_removed_;
}

std::span<const std::byte> stored_object::encoded_state(state_buffer& room) const noexcept {
    const packed_kind& shared = kind();
    const std::byte* const begin =
        packed_object::from(*this).after_key() + (has_deadline_ ? sizeof(std::uint64_t) : 0);
    const std::byte* const end = reinterpret_cast<const std::byte*>(this) + shared.block_bytes - spare_bytes_;
    std::span<const std::byte> stored(std::min(begin, end), end);
    std::memcpy(room.data(), shared.prefix.data(), shared.prefix.size());
    std::size_t size = shared.prefix_bytes;
    if (has_repeats_) {
        size = restore_repeats(stored, room, size);
    }
    const std::size_t rest = std::min(stored.size(), room.size() - size);
    std::memcpy(room.data() + size, stored.data(), rest);
    return {room.data(), size + rest};
}

std::size_t stored_object::block_bytes() const noexcept {
    return is_packed() ? kind().block_bytes : unpacked().block_bytes();
}

std::unique_ptr<unpacked_object> stored_object::clone() const {
    if (!is_packed()) {
        return unpacked().clone();
    }
    std::unique_ptr<unpacked_object> made = type().create(key());
    state_buffer room;
    made->read_packed(encoded_state(room));
    return made;
}

bool stored_object::write_content(crdt::byte_writer& out) const {
    if (!is_packed()) {
        return unpacked().write_content(out);
    }
    out.clear();
    try {
        state_buffer room;
        const plain_codec* const plain = type().plain();
        return (plain != nullptr && plain->write_content(encoded_state(room), out)) ||
               clone()->write_content(out);
    } catch (const crdt::decode_error&) {
        // The memory is damaged. These bytes have another hash than the content, so a repair replaces the object.
        out.clear();
        write_state(out);
        return true;
    }
}

void stored_object::write_state(crdt::byte_writer& out) const {
    if (!is_packed()) {
        return unpacked().write_state(out);
    }
    state_buffer room;
    out.write_raw(encoded_state(room));
}

bool stored_object::is_large(crdt::slice_purpose purpose) const {
    return !is_packed() && unpacked().is_large(purpose);
}

std::unique_ptr<unpacked_object> stored_object::slice(crdt::slice_cursor& cursor) const {
    return is_packed() ? clone()->unpacked_object::slice(cursor) : unpacked().slice(cursor);
}

bool stored_object::write_digest(std::uint64_t seed, crdt::byte_writer& out) const {
    return is_packed() ? clone()->write_digest(seed, out) : unpacked().write_digest(seed, out);
}

bool stored_object::write_delta_since(std::span<const std::byte> digest, crdt::byte_writer& out) const {
    return is_packed() ? clone()->write_delta_since(digest, out) : unpacked().write_delta_since(digest, out);
}

void stored_object::write_pending(crdt::byte_writer& out) const {
    PHOENIX_ASSERT(!has_plain_change(), "only the store can write a plain change", index());
    if (!is_packed()) {
        return unpacked().write_pending(out);
    }
    if (!is_pending_) {
        return type().create({})->write_pending(out);
    }
    state_buffer room;
    const bool is_written = type().plain()->write_last_change(encoded_state(room), out);
    PHOENIX_ASSERT(is_written, "a packed object with a pending change is plain", index());
}

bool stored_object::has_garbage() const {
    return is_packed() ? has_garbage_ != 0 : unpacked().has_garbage();
}

std::uint64_t stored_object::packed_deadline() const noexcept {
    return has_deadline_ ? word_at(packed_object::from(*this).after_key()) : UINT64_MAX;
}

bool stored_object::is_expired(std::uint64_t cluster_time) const {
    if (!is_packed()) {
        return unpacked().is_expired(cluster_time);
    }
    return has_deadline_ ? deadline() <= cluster_time : can_expire_ && clone()->is_expired(cluster_time);
}

std::size_t stored_object::heap_bytes(crdt::heap_meter meter) const {
    return is_packed() ? 0 : unpacked().heap_bytes(meter);
}

} // namespace phoenix::replication
