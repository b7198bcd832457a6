// A Merkle tree: a map from keys to hashes, which can be compared with another one without reading the equal parts.
//
//   merkle_tree ours;                                    // likewise `theirs`
//   ours.insert(7, sha256({content}));
//   if (ours.root() != theirs.root()) {
//       for (const std::uint64_t key : ours.difference(theirs)) { ... }
//   }
//
// To compare with a tree on another machine, exchange children() of the root, then of each child() that differs, and
// finally the entries() of small subtrees.
//
// The tree is a trie over the hexadecimal digits of the keys, so its hashes depend only on its content. A subtree with
// at most 128 entries is a leaf. Its hash is the SHA-256 of a byte 0, and of each key (8 bytes, little-endian) and
// value in ascending order. The hash of a larger subtree is that of a byte 1 and the hashes of its 16 children. Keys
// that are hashes themselves give the flattest tree.
//
// Changes only mark their path. Hashes are computed when they are read, so even the const functions are not
// thread-safe. Sources: R. C. Merkle, A Digital Signature Based on a Conventional Encryption Function (1987); G.
// DeCandia et al., Dynamo (2007); RFC 6962, section 2.1, for the two prefixes.
#pragma once

#include <phoenix/config.hpp>
#include <phoenix/replication/detail/sha256.hpp>

#include <array>
#include <bitset>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

namespace phoenix::replication {

/// A range of the 64-bit keys of a Merkle tree: all keys that begin with the same bits.
struct key_range {
    /// Length of `prefix`: from 0 for all keys to 64 for a single one.
    unsigned bits = 0;
    std::uint64_t prefix = 0;

    /// Returns the range that contains the key and has a prefix of `bits` bits.
    [[nodiscard]] static constexpr key_range of(std::uint64_t key, unsigned bits) noexcept {
        return {bits, bits == 0 ? 0 : key >> (64 - bits)};
    }

    /// The lowest and the highest key.
    [[nodiscard]] constexpr std::uint64_t first() const noexcept {
        return bits == 0 ? 0 : prefix << (64 - bits);
    }

    [[nodiscard]] constexpr std::uint64_t last() const noexcept {
        return bits == 64 ? prefix : first() | ~std::uint64_t{0} >> bits;
    }

    [[nodiscard]] constexpr bool contains(std::uint64_t key) const noexcept {
        return of(key, bits).prefix == prefix;
    }

    /// Divides the range into 2^`more_bits` parts, and returns one of them.
    [[nodiscard]] constexpr key_range part(unsigned more_bits, std::uint64_t index) const noexcept {
        return {bits + more_bits, (prefix << more_bits) + index};
    }

    friend constexpr auto operator<=>(const key_range&, const key_range&) noexcept = default;
};

/// Visits all keys in turn, in ranges whose sizes may vary.
class range_cursor {
public:
    /// Returns the range that contains the first key after the previous range. Its prefix has `bits` bits.
    [[nodiscard]] constexpr key_range next(unsigned bits) noexcept {
        const key_range found = key_range::of(first_, bits);
        first_ = found.last() + 1;
        return found;
    }

private:
    std::uint64_t first_ = 0;
};

class merkle_tree {
public:
    /// A subtree is a key_range whose prefix has a multiple of this many bits.
    static constexpr unsigned level_bits = 4;
    static constexpr std::size_t fanout = std::size_t{1} << level_bits;
    static constexpr std::size_t leaf_entries_max = 128;

    struct entry {
        std::uint64_t key = 0;
        /// Padded with zeros, if the tree keeps fewer bytes.
        digest256 value{};

        friend bool operator==(const entry&, const entry&) = default;
    };

    merkle_tree() = default;

    /// Keeps only the first 8, 16, 24 or 32 bytes of each value. Throws errc::invalid_options for other sizes.
    explicit merkle_tree(std::size_t value_bytes);

    merkle_tree(const merkle_tree& other);
    merkle_tree& operator=(const merkle_tree& other);
    ~merkle_tree() = default;

    /// Both leave the other tree empty.
    merkle_tree(merkle_tree&& other) noexcept
        : entry_words_(other.entry_words_), pages_(std::exchange(other.pages_, {})),
          root_(std::exchange(other.root_, node())) {}

    merkle_tree& operator=(merkle_tree&& other) noexcept {
        entry_words_ = other.entry_words_;
        pages_ = std::exchange(other.pages_, {});
        root_ = std::exchange(other.root_, node());
        return *this;
    }

    /// Adds an entry, or replaces its value. Returns true if the key is new. If it throws, the content is unchanged.
    bool insert(std::uint64_t key, const digest256& value);

    /// Returns false if there was no such key.
    bool erase(std::uint64_t key) noexcept;

    /// The number of entries in a range.
    [[nodiscard]] std::size_t size(const key_range& range = {}) const noexcept;

    /// Returns the entries in a range, sorted by key.
    [[nodiscard]] std::vector<entry> entries(const key_range& range = {}) const;

    [[nodiscard]] digest256 root() const;

    /// Returns the hashes of the children of a subtree, even if it is a leaf or empty. Throws errc::invalid_options
    /// unless `subtree.bits` is one of 0, 4, ... 60.
    [[nodiscard]] std::array<digest256, fanout> children(const key_range& subtree = {}) const;

    [[nodiscard]] static constexpr key_range child(const key_range& subtree, std::size_t index) noexcept {
        return subtree.part(level_bits, index);
    }

    /// Returns the keys that only one tree has, or that have different values, in ascending order. Throws
    /// errc::invalid_options if the trees keep values of different sizes.
    [[nodiscard]] std::vector<std::uint64_t> difference(const merkle_tree& other) const;

    /// Computes outdated hashes ahead of their use, for callers that must not pause. Stops after it has hashed about
    /// `bytes` bytes, and returns the actual number.
    std::size_t update(std::size_t bytes) const;

    /// True if update() has nothing left to do.
    [[nodiscard]] bool is_up_to_date() const noexcept { return !root_.is_outdated(); }

    // --- Slots: an alternative to insert() and erase(), for a caller that numbers its items densely, below 2^32 - 1.
    // The tree then also maps these numbers to keys and values, and back. Do not use both ways with one tree.

    /// Gives a key to a free slot. The slot counts as an entry only while it has a value.
    void attach(std::size_t slot, std::uint64_t key);

    /// Sets or removes the value of an attached slot.
    void assign(std::size_t slot, const std::optional<digest256>& value) noexcept;

    /// Frees an attached slot.
    void detach(std::size_t slot) noexcept;

    [[nodiscard]] std::optional<std::size_t> find_slot(std::uint64_t key) const noexcept;

    /// Both return zero if the slot has none.
    [[nodiscard]] std::uint64_t key_at(std::size_t slot) const noexcept;
    [[nodiscard]] digest256 value_at(std::size_t slot) const noexcept;

private:
    static constexpr std::size_t page_slots = 256;

    struct page {
        /// The key and the value of each slot. Empty while no slot is attached.
        std::vector<std::uint64_t> words;
        std::bitset<page_slots> has_value;
        std::size_t attached = 0;
    };

    /// An outdated node has an outdated parent. A node with few entries is hashed as a leaf even if it has children.
    struct node {
        std::unique_ptr<std::array<node, fanout>> children;
        /// In any order. Empty if the node has children.
        std::vector<std::uint32_t> slots;
        /// The number of slots in the subtree, and the number of those that have a value.
        std::uint32_t attached = 0;
        std::uint32_t size = 0;
        /// Zero while the node is outdated.
        digest256 hash{};

        [[nodiscard]] bool is_outdated() const noexcept { return hash == digest256(); }

        [[nodiscard]] node clone() const;
    };

    /// Both need an attached slot.
    [[nodiscard]] const std::uint64_t* words_of(std::size_t slot) const noexcept;
    [[nodiscard]] bool has_value(std::size_t slot) const noexcept;
    /// Removes a slot from the nodes, but keeps its words. Precondition: the slot has no value.
    void unlink(std::size_t slot) noexcept;
    void clear_slot(std::size_t slot) noexcept;
    /// Returns the deepest node that contains the whole range.
    [[nodiscard]] node& find(const key_range& range) const noexcept;
    /// Calls visit(node) for the largest nodes in a range; or for the leaf that contains the range.
    template <class Visit>
    void visit_range(const key_range& range, Visit visit) const;
    /// Appends the words of all entries below a node that are in a range, sorted by key.
    void gather(const node& from, const key_range& range, std::vector<std::uint64_t>& words) const;
    /// `bits` is the length of the leaf's prefix.
    void split(node& leaf, unsigned bits) const;
    static void join(node& parent) noexcept;
    /// Calls visit(node) for each node on the path to a key, from the root down.
    template <class Visit>
    void visit_path(std::uint64_t key, Visit visit) noexcept;
    [[nodiscard]] digest256 hash_leaf(const node& from, const key_range& range, sha256_stream& stream) const;
    std::size_t rehash(node& outdated, std::size_t bytes, sha256_stream& stream) const;
    void compare(const merkle_tree& other, const key_range& subtree, std::vector<std::uint64_t>& keys) const;

    std::size_t entry_words_ = 1 + sizeof(digest256) / 8;
    std::vector<page> pages_;
    mutable node root_;
};

} // namespace phoenix::replication
