// The memory of packed objects: slabs that are divided into blocks of one packed_kind.
//
//   const object_slabs::handle block = slabs.allocate(kind);
//   stored_object& object = slabs.at(block);
//   slabs.release(block);
//
// A block has no header of an allocator, and a handle is half the size of a pointer. A slab is freed with its last
// object. After many objects of a kind have gone, evacuate() moves the others together. Not thread-safe.
#pragma once

#include <phoenix/replication/detail/store/stored_object.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

namespace phoenix::replication {

class object_slabs {
public:
    /// The number of a slab, and of a block in it. A handle is even, and never 0.
    using handle = std::uint32_t;

    object_slabs() noexcept;
    object_slabs(const object_slabs&) = delete;
    object_slabs& operator=(const object_slabs&) = delete;
    ~object_slabs();

    [[nodiscard]] stored_object& at(handle block) const noexcept {
        const directory_entry& slab = directory_[block >> slab_shift];
        return *reinterpret_cast<stored_object*>(slab.begin + offset_in(slab, block));
    }

    /// Loads an object and its kind into the CPU cache.
    void prefetch(handle block) const noexcept;

    /// False if objects with the type and the prefix of `kind` should do without a prefix. Otherwise, a type whose
    /// states all begin differently would get a slab for each object.
    [[nodiscard]] bool may_share_prefix(const packed_kind& kind) const noexcept;

    /// Returns a block that begins with an empty header. Throws std::bad_alloc.
    [[nodiscard]] handle allocate(const packed_kind& kind);

    void release(handle block) noexcept;

    /// False if evacuate() has nothing to do.
    [[nodiscard]] bool may_be_sparse() const noexcept { return may_be_sparse_; }

    /// Moves the objects of one slab into the gaps of others, if a kind has many. Calls `moved` with each new handle.
    void evacuate(const std::function<void(handle)>& moved) noexcept;

private:
    struct slab;
    struct pool;
    struct pool_table;

    struct directory_entry {
        /// Null if the number is free.
        std::byte* begin = nullptr;
        std::uint32_t block_bytes = 0;
        std::uint32_t next_free = 0;
    };

    static constexpr unsigned slab_shift = 9;
    static constexpr std::size_t blocks_max = 256;
    static constexpr std::size_t head_bytes = 64;

    [[nodiscard]] static std::size_t offset_in(const directory_entry& slab, handle block) noexcept {
        return head_bytes + block / 2 % blocks_max * slab.block_bytes;
    }

    [[nodiscard]] pool& pool_of(const packed_kind& kind);
    void add_slab(pool& owner);
    void free_slab(slab& empty) noexcept;
    /// Marks a free block as used, and puts an empty header there.
    [[nodiscard]] handle take_block(slab& open) noexcept;

    /// By the number of a slab. The first entry begins the list of free numbers.
    std::vector<directory_entry> directory_;
    /// Null until the first object is packed.
    std::unique_ptr<pool_table> pools_;
    std::size_t blocks_ = 0;
    bool may_be_sparse_ = false;
};

} // namespace phoenix::replication
