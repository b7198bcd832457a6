// The compact form of a small object: one block with the header, the key and the encoded state.
//
//   object.write_state(buffer);
//   std::unique_ptr<stored_object> packed = packed_object::pack(object, buffer);
//   packed->write_state(out);                                   // copies bytes
//   std::unique_ptr<stored_object> again = packed->clone();     // a typed_object
//
// A packed object never changes: the store unpacks it first (working_set.hpp). Functions that need the state decode a
// temporary copy. The form exists only in memory.
#pragma once

#include <phoenix/replication/detail/store/stored_object.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>

namespace phoenix::replication {

class packed_object final : public stored_object {
public:
    /// Returns null if the object is too large. `buffer` must hold the object's encoded state, and may be extended.
    /// Precondition: `object.is_packable()`.
    [[nodiscard]] static std::unique_ptr<stored_object> pack(const unpacked_object& object,
                                                             crdt::byte_writer& buffer);

    /// Returns an equal packed object.
    [[nodiscard]] std::unique_ptr<stored_object> copy() const;

    /// The block is larger than the class, so it must not be freed with the size of the class.
    // NOLINTNEXTLINE(misc-new-delete-overloads,cert-dcl54-cpp)
    static void operator delete(void* block) noexcept { ::operator delete(block); }

    [[nodiscard]] std::span<const std::byte> encoded_state() const noexcept override;
    [[nodiscard]] std::size_t block_bytes() const noexcept override;
    bool write_content(crdt::byte_writer& out) const override;
    void write_state(crdt::byte_writer& out) const override;
    bool write_digest(std::uint64_t seed, crdt::byte_writer& out) const override;
    bool write_delta_since(std::span<const std::byte> digest, crdt::byte_writer& out) const override;
    void write_pending(crdt::byte_writer& out) const override;
    [[nodiscard]] bool shows_nothing() const noexcept override;
    [[nodiscard]] bool has_garbage() const override;
    [[nodiscard]] bool has_writes_of(const crdt::replica_id& writer) const override;
    [[nodiscard]] std::unique_ptr<stored_object>
    part_of(std::span<const crdt::replica_id> writers) const override;
    [[nodiscard]] std::unique_ptr<stored_object> clone() const override;
    [[nodiscard]] std::uint64_t deadline() const override;
    [[nodiscard]] bool is_expired(std::uint64_t cluster_time) const override;

private:
    /// The block continues with the key, a `summary`, the state, the deadline if there is one, and the local numbers
    /// (crdt::write_start) if there are any. One byte with their size precedes these numbers.
    struct summary {
        std::uint16_t state_bytes : 12;
        std::uint16_t has_garbage : 1;
        /// Also set for a type that implements expiry by itself, and thus has no deadline here.
        std::uint16_t can_expire : 1;
        std::uint16_t has_deadline : 1;
        std::uint16_t has_start : 1;
    };

    explicit packed_object(const object_type& type) noexcept : stored_object(type) {}

    [[nodiscard]] static std::unique_ptr<stored_object> create(const stored_object& original, summary facts,
                                                               std::span<const std::byte> rest);

    [[nodiscard]] const std::byte* after_key() const noexcept;
    [[nodiscard]] summary read_summary() const noexcept;
    /// Ends where the block ends, even if it is empty.
    [[nodiscard]] std::span<const std::byte> encoded_start() const noexcept;

    // --- The store calls these functions only for unpacked objects.

    [[noreturn]] static void refuse() noexcept;

    // NOLINTBEGIN(readability-named-parameter)
    // clang-format off
    void join(std::span<const std::byte>, object_delta*) override { refuse(); }
    bool join_if_new(const crdt::byte_source&, object_delta*) override { refuse(); }
    [[nodiscard]] bool contains(const stored_object&) const override { refuse(); }
    void absorb(stored_object&, object_delta*) override { refuse(); }
    void restore(stored_object&, const crdt::replica_id*) override { refuse(); }
    void compact(std::span<const std::byte>) override { refuse(); }
    void compact() override { refuse(); }
    void clear_pending() noexcept override { refuse(); }
    void publish(const stored_object&) override { refuse(); }
    crdt::used_numbers start() const noexcept override { refuse(); }
    void start_above(const crdt::used_numbers&) noexcept override { refuse(); }
    bool collect(const crdt::byte_source&, const crdt::replica_id&) override { refuse(); }
    bool retire(const crdt::replica_id&, const crdt::byte_source&, object_delta*) override { refuse(); }
    bool fold(const crdt::replica_id&, fold_step, object_delta*) override { refuse(); }

    void find_rights(std::vector<crdt::held_rights>&) const override { refuse(); }

    bool take_over(const crdt::replica_id&, const crdt::replica_id&, object_delta*) override { refuse(); }

    bool give_rights(const crdt::replica_id&, const crdt::held_rights&, object_delta*) override { refuse(); }
    void remove_all(const crdt::replica_id&, object_delta*) override { refuse(); }
    bool write_again(const stored_object&, const fixed_time&, const crdt::replica_id&, object_delta*) override { refuse(); }
    void drop() override { refuse(); }

    // clang-format on
    // NOLINTEND(readability-named-parameter)
};

} // namespace phoenix::replication
