// A replicated object in the store: its state, and its pending changes (local changes that are not yet in a batch).
//
// This interface does not depend on the C++ type of the state. The derived class typed_object holds the state.
// A small object that is not in use is replaced by a packed_object, which holds only the state's encoding. So keep an
// object's index, not its address, beyond a turn of the loop. A reference to a packed object stays valid for the rest of
// the turn, but does not show later changes. Use objects only on the store's thread.
#pragma once

#include <phoenix/crdt/gc.hpp>
#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/crdt/memory.hpp>
#include <phoenix/crdt/slice.hpp>
#include <phoenix/crdt/strings.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string_view>
#include <vector>

namespace phoenix::replication {

class object_type;

/// The changes to an object that its subscribers have not received yet: one delta, in the derived class typed_delta.
class object_delta {
public:
    object_delta() = default;
    object_delta(const object_delta&) = delete;
    object_delta& operator=(const object_delta&) = delete;
    virtual ~object_delta() = default;
};

/// The two writes of a fold (crdt::foldable).
enum class fold_step : std::uint8_t { prepare, complete };

/// The time of a write: the cluster time in microseconds since 1970, and a result of object_store::stamp().
struct fixed_time {
    std::uint64_t wall_us = 0;
    crdt::timestamp issued = {};

    [[nodiscard]] crdt::timestamp stamp() const noexcept { return issued; }
};

class stored_object {
public:
    /// Objects whose encoded state is larger, in bytes, are never packed.
    static constexpr std::size_t packed_bytes_max = 1024;

    stored_object(const stored_object&) = delete;
    stored_object& operator=(const stored_object&) = delete;
    virtual ~stored_object() = default;

    [[nodiscard]] const object_type& type() const noexcept { return type_; }

    [[nodiscard]] std::string_view key() const noexcept;

    /// False if the object is a typed_object. See object_store::use() and state_view.
    [[nodiscard]] bool is_packed() const noexcept { return is_packed_; }

    /// The result of write_state() if the object is packed; otherwise empty. Valid until the turn of the loop ends.
    [[nodiscard]] virtual std::span<const std::byte> encoded_state() const noexcept { return {}; }

    /// The size of the object's own block of memory. That is all the memory of a packed object.
    [[nodiscard]] virtual std::size_t block_bytes() const noexcept = 0;

    /// Joins a delta, and adds the change to `effect` if that is not null. Throws crdt::decode_error before any change.
    virtual void join(std::span<const std::byte> delta, object_delta* effect) = 0;

    /// Joins a state unless all of it is known already. Returns true if it was joined.
    virtual bool join_if_new(const crdt::byte_source& state, object_delta* effect) = 0;

    /// True if joining `other`, an unpacked object of the same type, would change nothing.
    [[nodiscard]] virtual bool contains(const stored_object& other) const = 0;

    /// Joins `other`, an unpacked object of the same type, which is then only fit for destruction. If only its state is
    /// large, and `effect` is null, the time does not depend on its size.
    virtual void absorb(stored_object& other, object_delta* effect) = 0;

    /// Takes the state of `copy`, an unpacked object of the same type, and joins the pending changes, which stay pending.
    /// Later writes by `writer`, if that is not null, never reuse a dot or a counter total of the replaced state.
    virtual void restore(stored_object& copy, const crdt::replica_id* writer) = 0;

    /// Drops data that is kept only for nodes that lag behind. object_store::compact() describes `stable`.
    virtual void compact(std::span<const std::byte> stable) = 0;

    /// Like the overload above, with the object's current state as `stable`.
    virtual void compact() = 0;

    /// Clears `out`, and writes the part of the state that compact() never drops. Returns false if that part is empty.
    virtual bool write_content(crdt::byte_writer& out) const = 0;

    /// Writes the whole state, including its causal context.
    virtual void write_state(crdt::byte_writer& out) const = 0;

    /// True if the state is to be handled in slices (crdt::sliceable).
    [[nodiscard]] virtual bool is_large(crdt::slice_purpose /*purpose*/) const { return false; }

    /// Returns a new object whose state is the next slice. An object without slices returns all of its state.
    [[nodiscard]] virtual std::unique_ptr<stored_object> slice(crdt::slice_cursor& cursor) const;

    /// Writes a digest of the state (crdt::decomposable), from which another node can tell what this node lacks. `seed`
    /// determines the digest's hashes. Returns false and writes nothing if the type has no digests.
    virtual bool write_digest(std::uint64_t seed, crdt::byte_writer& out) const = 0;

    /// Given the `digest` of another node's state, writes a delta with everything that is missing there. Both nodes
    /// must have the same version of the type. Returns false and writes nothing if the type has no digests. Throws
    /// crdt::decode_error.
    virtual bool write_delta_since(std::span<const std::byte> digest, crdt::byte_writer& out) const = 0;

    /// Writes the join of all local changes since clear_pending(); bottom if there were none.
    virtual void write_pending(crdt::byte_writer& out) const = 0;

    virtual void clear_pending() noexcept = 0;

    /// Adds the state of `part` to the pending changes. `part` is this object, or a result of part_of().
    virtual void publish(const stored_object& part) = 0;

    // --- Garbage collection (crdt/gc.hpp). Each function does nothing if the type lacks support.
    // `stable` is an encoded state; empty means the current state.

    /// True if readers see nothing. The store caches the result in is_removed().
    [[nodiscard]] virtual bool shows_nothing() const noexcept = 0;

    [[nodiscard]] virtual crdt::used_numbers start() const noexcept = 0;
    virtual void start_above(const crdt::used_numbers& used) noexcept = 0;
    [[nodiscard]] virtual bool has_garbage() const = 0;
    [[nodiscard]] virtual bool has_writes_of(const crdt::replica_id& writer) const = 0;

    /// Returns true if the state is bottom afterwards.
    virtual bool collect(const crdt::byte_source& stable, const crdt::replica_id& here) = 0;

    /// retire() and fold() return true if they have made a change, which is then pending, and added to `effect`.
    virtual bool retire(const crdt::replica_id& here, const crdt::byte_source& stable,
                        object_delta* effect) = 0;
    virtual bool fold(const crdt::replica_id& here, fold_step step, object_delta* effect) = 0;

    /// See crdt::keeps_rights. The object must be unpacked. The changes are made like that of fold(). Only a
    /// crdt::bounded_counter gives rights.
    virtual void find_rights(std::vector<crdt::held_rights>& found) const = 0;
    virtual bool take_over(const crdt::replica_id& here, const crdt::replica_id& ended,
                           object_delta* effect) = 0;
    virtual bool give_rights(const crdt::replica_id& here, const crdt::held_rights& gift,
                             object_delta* effect) = 0;

    /// Adds the change to `effect` if that is not null.
    virtual void remove_all(const crdt::replica_id& here, object_delta* effect) = 0;

    /// See object_store::write_again(). Adds the change to `effect` if that is not null.
    virtual bool write_again(const stored_object& saved, const fixed_time& now, const crdt::replica_id& here,
                             object_delta* effect) = 0;

    /// Returns a copy with all removals, and with only the live data that `writers` wrote. It has no pending changes.
    /// Returns null if the type is not removable.
    [[nodiscard]] virtual std::unique_ptr<stored_object>
    part_of(std::span<const crdt::replica_id> writers) const = 0;

    /// Returns a typed_object with the same type, key and state. Returns null if this object has pending changes.
    [[nodiscard]] virtual std::unique_ptr<stored_object> clone() const = 0;

    /// Replaces the state with bottom, without a delta.
    virtual void drop() = 0;

    /// The time at which a crdt::expiring state expires; 2^64 - 1 if it has no deadline or is of another type.
    [[nodiscard]] virtual std::uint64_t deadline() const = 0;

    /// True if deadline() has passed at this cluster time, in microseconds. A type that implements expiry by itself can
    /// have a function of the same name, so that its expired objects count as pinned (shard/gc/memory_census.hpp).
    [[nodiscard]] virtual bool is_expired(std::uint64_t cluster_time) const = 0;

    /// Estimates the memory that the state owns outside this object, in bytes.
    [[nodiscard]] virtual std::size_t heap_bytes(crdt::heap_meter /*meter*/) const { return 0; }

    // --- The entry in the store.

    /// True if readers see nothing. A removed object stays in the store until the node has collected it.
    [[nodiscard]] bool is_removed() const noexcept { return is_removed_; }

    /// The object's index in the store, for object_store::at().
    [[nodiscard]] std::size_t index() const noexcept { return index_; }

    [[nodiscard]] bool is_watched() const noexcept { return is_watched_; }

    /// See object_store::lend().
    [[nodiscard]] bool is_lent() const noexcept { return is_lent_; }

    /// The number of the object's last change (object_store::changes).
    [[nodiscard]] std::uint64_t changed() const noexcept { return changed_; }

private:
    friend class object_store;
    friend class object_table;
    friend class packed_object;
    friend class unpacked_object;
    friend class working_set;

    explicit stored_object(const object_type& type) noexcept : type_(type) {}

    const object_type& type_;
    std::uint64_t changed_ = 0;
    std::uint32_t index_ = 0;
    std::uint16_t packed_key_bytes_ = 0;
    bool is_packed_ = false;
    bool is_pending_ : 1 = false;
    bool is_watched_ : 1 = false;
    bool is_removed_ : 1 = false;
    bool is_lent_ : 1 = false;
    /// True if the object was used since the working set's last visit. It is then unpacked, and a member of that set.
    bool is_used_ : 1 = false;
};

/// The part of typed_object that does not depend on the type.
class unpacked_object : public stored_object {
public:
    unpacked_object(const object_type& type, std::string_view key) : stored_object(type), key_(key) {}

    /// True if write_state() and write_start() describe the object completely.
    [[nodiscard]] virtual bool is_packable() const noexcept = 0;

    /// See crdt::write_start().
    virtual void write_start(crdt::byte_writer& out) const = 0;

    /// Fills a new object with the output of write_state() and write_start(). `start` may be empty.
    virtual void read_packed(std::span<const std::byte> state, std::span<const std::byte> start) = 0;

private:
    friend class stored_object;
    friend class working_set;

    const crdt::short_string key_;
    /// The neighbours in the working set; null unless the object is a member.
    unpacked_object* next_ = nullptr;
    unpacked_object* previous_ = nullptr;
    /// The packed form of an earlier or the current state, or null. It saves the encoding if the object is only read.
    std::unique_ptr<stored_object> packed_;
    /// The value of changed() when the object was last found too large for packing, or 0; and its memory in bytes when
    /// it was last encoded in vain or found huge.
    std::uint64_t rejected_change_ = 0;
    std::uint32_t rejected_bytes_ = 0;
    /// The number of places that the object takes in the working set.
    std::uint16_t places_ = 1;
    /// True if the state may have changed without a change number since the object entered the working set.
    bool is_cleaned_ = false;
};

inline std::string_view stored_object::key() const noexcept {
    return is_packed_ ? std::string_view(reinterpret_cast<const char*>(this + 1), packed_key_bytes_)
                      : std::string_view(static_cast<const unpacked_object*>(this)->key_);
}

} // namespace phoenix::replication
