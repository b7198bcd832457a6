#include <phoenix/replication/detail/store/object_slabs.hpp>

#include <phoenix/config.hpp>
#include <phoenix/crdt/detail/prefetch.hpp>
#include <phoenix/replication/type_registry.hpp>

#include "shard/store/packed_object.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <map>
#include <new>
#include <utility>

#if PHOENIX_UNDER_ASAN
#include <sanitizer/asan_interface.h>
#endif

namespace phoenix::replication {

namespace {

/// The range of stored_object::slab_offset_.
constexpr std::size_t slab_bytes_max = 16UL * 1024;

/// A store may have this many kinds with a prefix, and a further one for each `blocks_per_kind` objects.
constexpr std::size_t kinds_allowed = 16;
constexpr std::size_t blocks_per_kind = 256;

/// The id of the type, the two halves of the prefix, and the size of the blocks.
using kind_key = std::array<std::uint64_t, 4>;

[[nodiscard]] kind_key key_of_kind(const packed_kind& kind) noexcept {
    kind_key key{kind.type->id(), 0, 0, kind.block_bytes};
    std::memcpy(&key[1], kind.prefix.data(), kind.prefix.size());
    return key;
}

/// Lets the address sanitizer report any use of a free block.
void mark_blocks([[maybe_unused]] void* begin, [[maybe_unused]] std::size_t bytes,
                 [[maybe_unused]] bool are_free) noexcept {
#if PHOENIX_UNDER_ASAN
    if (are_free) {
        ASAN_POISON_MEMORY_REGION(begin, bytes);
    } else {
        ASAN_UNPOISON_MEMORY_REGION(begin, bytes);
    }
#endif
}

} // namespace

/// The head of a slab. The blocks follow it.
struct object_slabs::slab {
    /// Declared first for stored_object::kind(). It is the base of a `pool`.
    packed_kind* kind = nullptr;
    /// The neighbours in the ring of the pool's open slabs; null while the slab is full.
    slab* next = nullptr;
    slab* previous = nullptr;
    std::uint32_t number = 0;
    std::uint16_t capacity = 0;
    std::uint16_t size = 0;
    /// A bit for each block.
    std::array<std::uint64_t, blocks_max / 64> used{};
};

/// The slabs of one kind.
struct object_slabs::pool : packed_kind {
    [[nodiscard]] std::size_t slab_capacity_max() const noexcept {
        return std::min(blocks_max, (slab_bytes_max - head_bytes) / block_bytes);
    }

    /// If true, the gaps of the other slabs can take the objects of any slab.
    [[nodiscard]] bool is_sparse() const noexcept { return gaps >= slab_capacity_max() + size / 16; }

    /// Makes the slab the last of the ring.
    void open(slab& added) noexcept {
        if (first_open == nullptr) {
            first_open = added.previous = &added;
        }
        added.next = first_open;
        added.previous = std::exchange(first_open->previous, &added);
        added.previous->next = &added;
    }

    void close(slab& gone) noexcept {
        if (first_open == &gone) {
            first_open = gone.next != &gone ? gone.next : nullptr;
        }
        gone.previous->next = gone.next;
        gone.next->previous = gone.previous;
        gone.next = gone.previous = nullptr;
    }

    /// New objects go to this slab; null if all are full.
    slab* first_open = nullptr;
    /// The numbers of used and of free blocks.
    std::size_t size = 0;
    std::size_t gaps = 0;
};

struct object_slabs::pool_table {
    std::map<kind_key, pool> all;
    /// The result of the last pool_of(), or null.
    pool* recent = nullptr;
};

object_slabs::object_slabs() noexcept = default;

object_slabs::~object_slabs() {
    for (const directory_entry& each : directory_) {
        ::operator delete(each.begin);
    }
}

void object_slabs::prefetch(handle block) const noexcept {
    constexpr std::size_t line = 64;
    const directory_entry& home = directory_[block >> slab_shift];
    const std::byte* const begin = home.begin + offset_in(home, block);
    const std::size_t size = std::min<std::size_t>(home.block_bytes, 4 * line);
    for (std::size_t offset = 0; offset < size; offset += line) {
        crdt::detail::prefetch(begin + offset);
    }
    crdt::detail::prefetch(begin + size - 1);
    crdt::detail::prefetch(home.begin);
}

bool object_slabs::may_share_prefix(const packed_kind& kind) const noexcept {
    if (pools_ == nullptr || pools_->all.size() < kinds_allowed + blocks_ / blocks_per_kind) {
        return true;
    }
    kind_key first = key_of_kind(kind);
    first.back() = 0;
    const auto found = pools_->all.lower_bound(first);
    return found != pools_->all.end() && found->second.type == kind.type &&
           found->second.prefix == kind.prefix;
}

object_slabs::pool& object_slabs::pool_of(const packed_kind& kind) {
    if (pools_ == nullptr) {
        pools_ = std::make_unique<pool_table>();
    }
    pool*& recent = pools_->recent;
    if (recent == nullptr || recent->block_bytes != kind.block_bytes || recent->type != kind.type ||
        recent->prefix != kind.prefix) {
        recent = &pools_->all.try_emplace(key_of_kind(kind), pool{kind}).first->second;
    }
    return *recent;
}

object_slabs::handle object_slabs::allocate(const packed_kind& kind) {
    pool& owner = pool_of(kind);
    if (owner.first_open == nullptr) {
        add_slab(owner);
    }
    return take_block(*owner.first_open);
}

void object_slabs::add_slab(pool& owner) {
    static_assert(sizeof(slab) <= head_bytes);
    if (directory_.empty()) {
        directory_.emplace_back();
    }
    if (directory_.front().next_free == 0) {
        if (directory_.size() > UINT32_MAX >> slab_shift) {
            throw std::bad_alloc();
        }
        directory_.emplace_back();
        directory_.front().next_free = static_cast<std::uint32_t>(directory_.size() - 1);
    }
    // The first slabs of a kind are small, since a node may have a thousand stores with few objects each.
    const std::size_t capacity = std::clamp<std::size_t>(owner.size / 4, 2, owner.slab_capacity_max());
    auto* const begin = static_cast<std::byte*>(::operator new(head_bytes + capacity * owner.block_bytes));
    mark_blocks(begin + head_bytes, capacity * owner.block_bytes, true);
    const std::uint32_t number = directory_.front().next_free;
    directory_.front().next_free = directory_[number].next_free;
    directory_[number] = {begin, static_cast<std::uint32_t>(owner.block_bytes), 0};
    owner.open(*::new (begin) slab{&owner, nullptr, nullptr, number, static_cast<std::uint16_t>(capacity)});
    owner.gaps += capacity;
}

object_slabs::handle object_slabs::take_block(slab& open) noexcept {
    PHOENIX_ASSERT(open.size < open.capacity, "an open slab has a free block", open.size, open.capacity);
    std::size_t word = 0;
    while (~open.used[word] == 0) {
        ++word;
    }
    const auto bit = static_cast<std::size_t>(std::countr_one(open.used[word]));
    open.used[word] |= std::uint64_t{1} << bit;
    auto& owner = static_cast<pool&>(*open.kind);
    if (++open.size == open.capacity) {
        owner.close(open);
    }
    ++owner.size;
    --owner.gaps;
    ++blocks_;
    const auto block = static_cast<handle>(std::size_t{open.number} << slab_shift | (word * 64 + bit) * 2);
    const directory_entry& home = directory_[open.number];
    const std::size_t offset = offset_in(home, block);
    mark_blocks(home.begin + offset, home.block_bytes, false);
    stored_object* const header = ::new (home.begin + offset) packed_object();
    header->slab_offset_ = static_cast<std::uint32_t>(offset / stored_object::block_unit) & 0xfffU;
    return block;
}

void object_slabs::release(handle block) noexcept {
    const directory_entry& entry = directory_[block >> slab_shift];
    slab& home = *reinterpret_cast<slab*>(entry.begin);
    std::uint64_t& word = home.used[block / 2 % blocks_max / 64];
    const std::uint64_t bit = std::uint64_t{1} << block / 2 % 64;
    PHOENIX_ASSERT((word & bit) != 0, "a block is released once", block);
    word &= ~bit;
    mark_blocks(entry.begin + offset_in(entry, block), entry.block_bytes, true);
    auto& owner = static_cast<pool&>(*home.kind);
    if (home.size-- == home.capacity) {
        owner.open(home);
    }
    --owner.size;
    ++owner.gaps;
    --blocks_;
    if (home.size == 0) {
        free_slab(home);
    } else {
        may_be_sparse_ = may_be_sparse_ || owner.is_sparse();
    }
}

void object_slabs::free_slab(slab& empty) noexcept {
    auto& owner = static_cast<pool&>(*empty.kind);
    owner.close(empty);
    owner.gaps -= empty.capacity;
    const std::uint32_t number = empty.number;
    ::operator delete(directory_[number].begin);
    directory_[number] = {nullptr, 0, std::exchange(directory_.front().next_free, number)};
    if (owner.size == 0) {
        pools_->recent = nullptr;
        pools_->all.erase(key_of_kind(owner));
    }
}

void object_slabs::evacuate(const std::function<void(handle)>& moved) noexcept {
    const auto found =
        std::ranges::find_if(pools_->all, [](const auto& each) { return each.second.is_sparse(); });
    may_be_sparse_ = found != pools_->all.end();
    if (!may_be_sparse_) {
        return;
    }
    pool& owner = found->second;
    // A copy, since the slab is freed with its last object.
    const slab last = *owner.first_open->previous;
    for (std::size_t position = 0; position < last.capacity; ++position) {
        if ((last.used[position / 64] >> position % 64 & 1) == 0) {
            continue;
        }
        PHOENIX_ASSERT(owner.first_open->number != last.number, "the other slabs have room", owner.gaps);
        const auto from = static_cast<handle>(std::size_t{last.number} << slab_shift | position * 2);
        const handle to = take_block(*owner.first_open);
        const std::uint32_t offset = at(to).slab_offset_;
        std::memcpy(static_cast<void*>(&at(to)), &at(from), owner.block_bytes);
        at(to).slab_offset_ = offset & 0xfffU;
        moved(to);
        release(from);
    }
}

} // namespace phoenix::replication
