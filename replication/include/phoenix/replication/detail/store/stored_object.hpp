// A replicated object in the store: its state, and its pending changes (local changes that are not yet in a batch).
//
// This interface does not depend on the C++ type of the state. An object has one of two forms. An unpacked_object has
// the functions that change it, and its derived class typed_object holds the state. A small object that is not in use
// is replaced by a packed_object, which holds only the state's encoding. So keep an object's index, not its address,
// beyond a turn of the loop. A reference to a packed object stays valid for the rest of the turn, but may miss later
// changes. Use objects only on the store's thread.
#pragma once

#include <phoenix/crdt/gc.hpp>
#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/crdt/memory.hpp>
#include <phoenix/crdt/slice.hpp>
#include <phoenix/crdt/strings.hpp>
#include <phoenix/net/detail/frame_pool.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string_view>
#include <vector>

namespace phoenix::crdt::detail {
class deadlines;
struct plain_deadlines;
} // namespace phoenix::crdt::detail

namespace phoenix::replication {

class object_type;
class unpacked_object;

/// The changes to an object that its subscribers have not received yet: one delta, in the derived class typed_delta.
class object_delta {
public:
    object_delta() = default;
    object_delta(const object_delta&) = delete;
    object_delta& operator=(const object_delta&) = delete;
    virtual ~object_delta() = default;
};

/// The local changes to an object that are not in a batch yet: one delta, in a class of typed_object. Pooled, since an
/// object frees it with each batch, and allocates a new one on the next write.
struct pending_delta : net::detail::pooled {};

/// The properties that packed objects share with their neighbours in memory (object_slabs.hpp).
struct packed_kind {
    static constexpr std::size_t prefix_bytes_max = 16;

    const object_type* type = nullptr;
    /// The beginning of their encoded states, which usually names the writer. Unused bytes are zero.
    std::array<std::byte, prefix_bytes_max> prefix{};
    std::size_t prefix_bytes = 0;
    std::size_t block_bytes = 0;
};

/// The header of both forms. It has no virtual functions, since their pointer would be a large part of a packed object.
class stored_object {
public:
    /// Objects whose encoded state or whose key is larger, in bytes, are never packed.
    static constexpr std::size_t packed_bytes_max = 1024;
    static constexpr std::size_t packed_key_bytes_max = 255;

    using state_buffer = std::array<std::byte, packed_bytes_max>;

    stored_object(const stored_object&) = delete;
    stored_object& operator=(const stored_object&) = delete;

    [[nodiscard]] const object_type& type() const noexcept;

    [[nodiscard]] std::string_view key() const noexcept;

    /// False if the object is a typed_object. See object_store::use() and state_view.
    [[nodiscard]] bool is_packed() const noexcept { return slab_offset_ != 0; }

    /// Returns the result of write_state(), which it puts into `room`. Precondition: the object is packed.
    [[nodiscard]] std::span<const std::byte> encoded_state(state_buffer& room) const noexcept;

    /// The size of the object's own block of memory. That is all the memory of a packed object.
    [[nodiscard]] std::size_t block_bytes() const noexcept;

    /// Clears `out`, and writes the part of the state that compact() never drops. Returns false if that part is empty.
    bool write_content(crdt::byte_writer& out) const;

    /// Writes the whole state, including its causal context.
    void write_state(crdt::byte_writer& out) const;

    /// True if the state is to be handled in slices (crdt::sliceable).
    [[nodiscard]] bool is_large(crdt::slice_purpose purpose) const;

    /// Returns a new object whose state is the next slice. An object without slices returns all of its state.
    [[nodiscard]] std::unique_ptr<unpacked_object> slice(crdt::slice_cursor& cursor) const;

    /// Writes a digest of the state (crdt::decomposable), from which another node can tell what this node lacks. `seed`
    /// determines the digest's hashes. Returns false and writes nothing if the type has no digests.
    bool write_digest(std::uint64_t seed, crdt::byte_writer& out) const;

    /// Given the `digest` of another node's state, writes a delta with everything that is missing there. Both nodes
    /// must have the same version of the type. Returns false and writes nothing if the type has no digests. Throws
    /// crdt::decode_error.
    bool write_delta_since(std::span<const std::byte> digest, crdt::byte_writer& out) const;

    /// Writes the join of all local changes since clear_pending(); bottom if there were none. Precondition: not
    /// has_plain_change(). object_store::write_pending() has no such precondition.
    void write_pending(crdt::byte_writer& out) const;

    [[nodiscard]] bool has_garbage() const;

    /// Returns a typed_object with the same type, key and state; null if this one is unpacked and has pending changes.
    [[nodiscard]] std::unique_ptr<unpacked_object> clone() const;

    /// The time at which a crdt::expiring state expires; 2^64 - 1 if it has no deadline or is of another type.
    [[nodiscard]] std::uint64_t deadline() const;

    /// True if deadline() has passed at this cluster time, in microseconds. A type that implements expiry by itself can
    /// have a function of the same name, so that its expired objects count as pinned (shard/gc/memory_census.hpp).
    [[nodiscard]] bool is_expired(std::uint64_t cluster_time) const;

    /// Estimates the memory that the state owns outside this object, in bytes.
    [[nodiscard]] std::size_t heap_bytes(crdt::heap_meter meter) const;

    // --- The entry in the store.

    /// True if readers see nothing. A removed object stays in the store until the node has collected it.
    [[nodiscard]] bool is_removed() const noexcept { return is_removed_; }

    /// The object's index in the store, for object_store::at().
    [[nodiscard]] std::size_t index() const noexcept { return index_; }

    [[nodiscard]] bool is_watched() const noexcept { return is_watched_; }

    /// True if the object is among object_store::sorted_pending().
    [[nodiscard]] bool is_pending() const noexcept { return is_pending_; }

    /// True if the store has the pending changes, as a plain_change.
    [[nodiscard]] bool has_plain_change() const noexcept { return has_plain_change_; }

    /// The number of the object's last change (object_store::changes).
    [[nodiscard]] std::uint64_t changed() const noexcept {
        return std::uint64_t{changed_high_} << 32 | changed_low_;
    }

    /// See crdt/expiring.hpp. An object with restarts is never packed.
    [[nodiscard]] bool has_restarts() const noexcept;

protected:
    stored_object() noexcept = default;
    ~stored_object() = default;

private:
    friend class object_slabs;
    friend class object_store;
    friend class object_table;
    friend class packed_object;
    friend class working_set;

    /// The alignment of packed objects, and the unit of `slab_offset_`.
    static constexpr std::size_t block_unit = 4;

    [[nodiscard]] const unpacked_object& unpacked() const noexcept;

    /// Precondition: the object is packed.
    [[nodiscard]] const packed_kind& kind() const noexcept {
        const auto* const slab = reinterpret_cast<const std::byte*>(this) - slab_offset_ * block_unit;
        return **reinterpret_cast<const packed_kind* const*>(slab);
    }

    [[nodiscard]] std::uint64_t packed_deadline() const noexcept;

    /// Takes over the entry of the same object in another form or place.
    void copy_entry(const stored_object& original) noexcept;

    std::uint32_t index_ = 0;
    /// 56 bits last for two centuries at ten million changes a second.
    std::uint32_t changed_low_ = 0;
    std::uint32_t changed_high_ : 24 = 0;
    /// The epoch of the working set in which the object was last needed while it was no member; 0 if never.
    std::uint32_t missed_in_ : 8 = 0;
    std::uint32_t is_pending_ : 1 = 0;
    std::uint32_t has_plain_change_ : 1 = 0;
    std::uint32_t is_watched_ : 1 = 0;
    std::uint32_t is_removed_ : 1 = 0;

    // The other members are zero in an unpacked object. packed_object.hpp describes them.
    std::uint32_t has_garbage_ : 1 = 0;
    std::uint32_t can_expire_ : 1 = 0;
    std::uint32_t has_deadline_ : 1 = 0;
    std::uint32_t has_repeats_ : 1 = 0;
    std::uint32_t key_bytes_ : 8 = 0;
    std::uint32_t spare_bytes_ : 4 = 0;
    /// The distance from the beginning of the slab, where the address of the packed_kind is.
    std::uint32_t slab_offset_ : 12 = 0;
};

/// The part of typed_object that does not depend on the type.
class unpacked_object : public stored_object {
public:
    unpacked_object(const object_type& type, std::string_view key);

    virtual ~unpacked_object() = default;

    // --- As in stored_object.

    [[nodiscard]] virtual std::size_t block_bytes() const noexcept = 0;
    virtual bool write_content(crdt::byte_writer& out) const = 0;
    virtual void write_state(crdt::byte_writer& out) const = 0;
    [[nodiscard]] virtual bool is_large(crdt::slice_purpose purpose) const = 0;
    [[nodiscard]] virtual std::unique_ptr<unpacked_object> slice(crdt::slice_cursor& cursor) const;
    virtual bool write_digest(std::uint64_t seed, crdt::byte_writer& out) const = 0;
    virtual bool write_delta_since(std::span<const std::byte> digest, crdt::byte_writer& out) const = 0;
    virtual void write_pending(crdt::byte_writer& out) const = 0;
    [[nodiscard]] virtual bool has_garbage() const = 0;
    [[nodiscard]] virtual std::unique_ptr<unpacked_object> clone() const = 0;
    [[nodiscard]] virtual std::uint64_t deadline() const = 0;
    [[nodiscard]] virtual bool is_expired(std::uint64_t cluster_time) const = 0;
    [[nodiscard]] virtual std::size_t heap_bytes(crdt::heap_meter meter) const = 0;

    // --- Changes.

    /// Joins a delta, and adds the change to `effect` if that is not null. Throws crdt::decode_error before any change.
    virtual void join(std::span<const std::byte> delta, object_delta* effect) = 0;

    /// Like join(), but only for a plain delta (crdt/detail/plain_form.hpp). Returns false if it has left the join to
    /// that function. Throws crdt::decode_error before any change.
    [[nodiscard]] virtual bool join_plain(std::span<const std::byte> delta) = 0;

    /// Joins a state unless all of it is known already. Returns true if it was joined.
    virtual bool join_if_new(const crdt::byte_source& state, object_delta* effect) = 0;

    /// True if joining `other`, an unpacked object of the same type, would change nothing.
    [[nodiscard]] virtual bool contains(const stored_object& other) const = 0;

    /// Joins `other`, an object of the same type, which is then only fit for destruction. If only its state is
    /// large, and `effect` is null, the time does not depend on its size.
    virtual void absorb(unpacked_object& other, object_delta* effect) = 0;

    /// Takes the state of `copy`, an object of the same type, and joins the pending changes, which stay pending.
    virtual void restore(unpacked_object& copy) = 0;

    /// Drops data that is kept only for nodes that lag behind. object_store::compact() describes `stable`.
    virtual void compact(std::span<const std::byte> stable) = 0;

    /// Like the overload above, with the object's current state as `stable`.
    virtual void compact() = 0;

    virtual void clear_pending() noexcept = 0;

    /// Adds the state of `part` to the pending changes. `part` is an unpacked object of the same type.
    virtual void publish(const stored_object& part) = 0;

    // --- The rarer steps of a local write. They are virtual, so that only the file that registers a type compiles them.

    /// Joins the pending delta into `effect`, and into `earlier`, which becomes the pending delta. Owns `earlier`, which
    /// may be null.
    virtual void add_effect(pending_delta* earlier, object_delta& effect) = 0;

    /// Calls these members of a crdt::expiring. They do nothing for other types. restart() is a step within
    /// typed_object::change(). settle_restarts() returns true if it has made a change.
    virtual void restart(const crdt::replica_id& here, std::uint64_t now) = 0;
    virtual bool settle_restarts(const crdt::replica_id& here, std::uint64_t time, object_delta* effect) = 0;
    virtual void expire_at(const crdt::replica_id& here, std::uint64_t time, object_delta* effect) = 0;

    /// Only for a type with plain_codec::skip_value. The first is like expire_at(). The second writes the payload of the
    /// register's only value (crdt::detail::plain_writes).
    virtual void renew(const crdt::replica_id& here, std::uint64_t time,
                       crdt::detail::plain_deadlines& delta) = 0;
    virtual void write_payload(crdt::byte_writer& out) const = 0;

    // --- Garbage collection (crdt/gc.hpp). Each function does nothing if the type lacks support.
    // `stable` is an encoded state; empty means the current state.

    /// Returns the deadlines of a crdt::expiring state; null for other types.
    [[nodiscard]] virtual const crdt::detail::deadlines* deadlines() const noexcept = 0;

    [[nodiscard]] virtual bool has_restarts() const noexcept = 0;

    /// Returns a copy for a client that does not know restarts. Precondition: has_restarts().
    [[nodiscard]] virtual std::unique_ptr<unpacked_object> without_restarts() const = 0;

    /// True if readers see nothing. The store caches the result in is_removed().
    [[nodiscard]] virtual bool shows_nothing() const noexcept = 0;

    /// Return true if the state is bottom afterwards. A write that collect() makes is pending, and added to `effect`.
    virtual bool collect(const crdt::byte_source& stable, const crdt::replica_id& here,
                         object_delta* effect) = 0;
    virtual bool forget(const crdt::byte_source& earlier, const crdt::dot_vector& watermark) = 0;

    /// Returns a new object with the result of crdt::watermarked's forgotten(); null if that is bottom. `other` is an
    /// unpacked object of the same type, or null.
    [[nodiscard]] virtual std::unique_ptr<unpacked_object> forgotten(const crdt::dot_vector& watermark,
                                                                     const stored_object* other) const = 0;

    /// tidy() and fold() return true if they have made a change, which is then pending, and added to `effect`.
    virtual bool tidy(const crdt::replica_id& here, object_delta* effect) = 0;
    virtual bool fold(const crdt::replica_id& here, const crdt::dot_vector& ended, object_delta* effect) = 0;

    /// See crdt::keeps_rights. The changes are made like that of fold(). Only a crdt::bounded_counter gives rights.
    virtual void find_rights(std::vector<crdt::held_rights>& found) const = 0;
    virtual bool take_over(const crdt::replica_id& here, const crdt::replica_id& ended,
                           object_delta* effect) = 0;
    virtual bool give_rights(const crdt::replica_id& here, const crdt::held_rights& gift,
                             object_delta* effect) = 0;

    /// Adds the change to `effect` if that is not null.
    virtual void remove_all(const crdt::replica_id& here, object_delta* effect) = 0;

    // --- Packing.

    [[nodiscard]] virtual bool has_pending_delta() const noexcept = 0;

    /// Fills a new object with the output of write_state().
    virtual void read_packed(std::span<const std::byte> state) = 0;

protected:
    /// Returns a new object with the same type and key.
    [[nodiscard]] std::unique_ptr<unpacked_object> create_empty() const;

    /// Returns the bytes that `write` produces.
    [[nodiscard]] static std::vector<std::byte> bytes_of(void (*write)(crdt::byte_writer& out));

private:
    friend class object_store;
    friend class object_table;
    friend class stored_object;
    friend class working_set;

    const object_type& type_;
    const crdt::short_string key_;
    /// The neighbours in the working set; null unless the object is a member.
    unpacked_object* next_ = nullptr;
    unpacked_object* previous_ = nullptr;
    /// The value of changed() when the object was last found too large for packing, or 0; and its memory in bytes when
    /// it was last encoded in vain or found huge.
    std::uint64_t rejected_change_ = 0;
    std::uint32_t rejected_bytes_ = 0;
    /// The handle of the block from which the object was unpacked, or 0. The object returns there if it still fits.
    std::uint32_t block_ = 0;
    /// The number of places that the object takes in the working set.
    std::uint16_t places_ = 1;
    /// True if the object was used since the working set's last visit. It is then a member of that set.
    bool is_used_ = false;
    bool is_guest_ = false;
    bool is_busy_ = false;
    /// True if a write or a delta has changed the object since that visit, other than the one that created it.
    bool is_rewritten_ = false;
    /// True if the state may have changed without a change number since the object entered the working set.
    bool is_cleaned_ = false;
};

inline const unpacked_object& stored_object::unpacked() const noexcept {
    return static_cast<const unpacked_object&>(*this);
}

[[gnu::always_inline]] inline const object_type& stored_object::type() const noexcept {
    return is_packed() ? *kind().type : unpacked().type_;
}

[[gnu::always_inline]] inline std::string_view stored_object::key() const noexcept {
    return is_packed() ? std::string_view(reinterpret_cast<const char*>(this + 1), key_bytes_)
                       : std::string_view(unpacked().key_);
}

inline bool stored_object::has_restarts() const noexcept {
    return !is_packed() && unpacked().has_restarts();
}

inline std::uint64_t stored_object::deadline() const {
    return is_packed() ? packed_deadline() : unpacked().deadline();
}

} // namespace phoenix::replication
