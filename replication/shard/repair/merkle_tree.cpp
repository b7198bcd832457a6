#include <phoenix/replication/shard/repair/merkle_tree.hpp>

#include <phoenix/config.hpp>
#include <phoenix/replication/core/error.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <cstring>
#include <iterator>
#include <limits>
#include <utility>

namespace phoenix::replication {

namespace {

static_assert(std::endian::native == std::endian::little, "keys are hashed as they are stored");

constexpr std::array merkle_leaf_mark{std::byte{0}};
constexpr std::array merkle_inner_mark{std::byte{1}};

/// Returns the index of the child that contains a key, in a subtree whose prefix has `bits` bits.
[[nodiscard]] std::size_t child_index(std::uint64_t key, unsigned bits) noexcept {
    return key_range::of(key, bits + merkle_tree::level_bits).prefix % merkle_tree::fanout;
}

[[nodiscard]] digest256 hash_leaf(std::span<const std::uint64_t> words, sha256_stream& stream) {
    stream.add(merkle_leaf_mark);
    stream.add(std::as_bytes(words));
    return stream.finish();
}

} // namespace

merkle_tree::merkle_tree(std::size_t value_bytes) : entry_words_(1 + value_bytes / 8) {
    if (value_bytes == 0 || value_bytes % 8 != 0 || value_bytes > sizeof(digest256)) {
        throw_error(errc::invalid_options,
                    fmt::format("creating a Merkle tree: expected values of 8, 16, 24 or 32 bytes, found {}",
                                value_bytes));
    }
}

// --- Searching.

merkle_tree::node& merkle_tree::find(const key_range& range) const noexcept {
    node* found = &root_;
    for (unsigned bits = 0; !found->children.empty() && bits + level_bits <= range.bits; bits += level_bits) {
        found = &found->children[child_index(range.first(), bits)];
    }
    return *found;
}

std::span<const std::uint64_t> merkle_tree::words_in(const node& leaf,
                                                     const key_range& range) const noexcept {
    std::size_t begin = 0;
    while (begin < leaf.words.size() && leaf.words[begin] < range.first()) {
        begin += entry_words_;
    }
    std::size_t end = begin;
    while (end < leaf.words.size() && leaf.words[end] <= range.last()) {
        end += entry_words_;
    }
    return std::span(leaf.words).subspan(begin, end - begin);
}

template <class Visit>
void merkle_tree::visit_range(const key_range& range, Visit visit) const {
    const node& around = find(range);
    if (around.children.empty()) {
        return visit(around);
    }
    const unsigned bits = range.bits - range.bits % level_bits;
    for (std::size_t index = child_index(range.first(), bits); index <= child_index(range.last(), bits);
         ++index) {
        visit(around.children[index]);
    }
}

std::size_t merkle_tree::size(const key_range& range) const noexcept {
    std::size_t count = 0;
    visit_range(range, [&](const node& each) {
        count += each.children.empty() ? words_in(each, range).size() / entry_words_ : each.size;
    });
    return count;
}

void merkle_tree::gather(const node& from, const key_range& range, std::vector<std::uint64_t>& words) const {
    const std::span<const std::uint64_t> own = words_in(from, range);
    words.insert(words.end(), own.begin(), own.end());
    for (const node& each : from.children) {
        gather(each, range, words);
    }
}

std::vector<merkle_tree::entry> merkle_tree::entries(const key_range& range) const {
    std::vector<std::uint64_t> words;
    visit_range(range, [&](const node& each) { gather(each, range, words); });
    std::vector<entry> found(words.size() / entry_words_);
    for (std::size_t index = 0; index < found.size(); ++index) {
        found[index].key = words[index * entry_words_];
        std::memcpy(found[index].value.data(), &words[index * entry_words_ + 1], 8 * (entry_words_ - 1));
    }
    return found;
}

// --- Changes.

bool merkle_tree::insert(std::uint64_t key, const digest256& value) {
    node* leaf = &root_;
    for (unsigned bits = 0; !leaf->children.empty() || leaf->size == leaf_entries_max; bits += level_bits) {
        // The node may be split although the key is not new. rehash() then joins it again.
        leaf->is_outdated = true;
        if (leaf->children.empty()) {
            split(*leaf, key_range::of(key, bits));
        }
        leaf = &leaf->children[child_index(key, bits)];
    }
    std::vector<std::uint64_t>& words = leaf->words;
    const std::span<const std::uint64_t> present = words_in(*leaf, {64, key});
    const std::ptrdiff_t at = present.data() - words.data();
    const bool is_new = present.empty();
    if (is_new) {
        if (words.size() + entry_words_ > words.capacity()) {
            // Doubling would leave a third of the tree's memory unused.
            words.reserve(words.size() + (4 + leaf->size / 8) * entry_words_);
        }
        words.insert(words.begin() + at, entry_words_, key);
    }
    std::memcpy(words.data() + at + 1, value.data(), 8 * (entry_words_ - 1));
    mark_path(key, is_new ? 1 : 0);
    return is_new;
}

bool merkle_tree::erase(std::uint64_t key) noexcept {
    node& leaf = find({64, key});
    const std::span<const std::uint64_t> present = words_in(leaf, {64, key});
    if (present.empty()) {
        return false;
    }
    const auto at = leaf.words.begin() + (present.data() - leaf.words.data());
    leaf.words.erase(at, at + std::ssize(present));
    mark_path(key, -1);
    return true;
}

void merkle_tree::split(node& leaf, const key_range& range) const {
    std::vector<node> parts(fanout);
    for (std::size_t index = 0; index < fanout; ++index) {
        gather(leaf, child(range, index), parts[index].words);
        parts[index].size = parts[index].words.size() / entry_words_;
    }
    leaf.children = std::move(parts);
    leaf.words = std::vector<std::uint64_t>();
}

void merkle_tree::mark_path(std::uint64_t key, std::ptrdiff_t added) noexcept {
    node* each = &root_;
    for (unsigned bits = 0; each != nullptr; bits += level_bits) {
        each->is_outdated = true;
        each->size += static_cast<std::size_t>(added);
        each = each->children.empty() ? nullptr : &each->children[child_index(key, bits)];
    }
}

// --- Hashes.

std::size_t merkle_tree::update(std::size_t bytes) const {
    if (is_up_to_date()) {
        return 0;
    }
    sha256_stream stream;
    return rehash(root_, std::max<std::size_t>(bytes, 1), stream);
}

std::size_t merkle_tree::rehash(node& outdated, std::size_t bytes, sha256_stream& stream) const {
    if (outdated.size <= leaf_entries_max) {
        if (!outdated.children.empty() || outdated.words.capacity() > 2 * outdated.words.size()) {
            std::vector<std::uint64_t> words;
            words.reserve(outdated.size * entry_words_);
            gather(outdated, {}, words);
            outdated.words = std::move(words);
            outdated.children = std::vector<node>();
        }
        PHOENIX_ASSERT(outdated.words.size() == outdated.size * entry_words_, "a leaf counts its entries",
                       outdated.words.size(), outdated.size);
        outdated.hash = hash_leaf(outdated.words, stream);
        outdated.is_outdated = false;
        // SHA-256 pads each message with up to one block.
        return 8 * outdated.words.size() + 64;
    }
    std::size_t hashed = 0;
    for (node& each : outdated.children) {
        if (each.is_outdated && hashed < bytes) {
            hashed += rehash(each, bytes - hashed, stream);
        }
        if (each.is_outdated) {
            return hashed;
        }
    }
    stream.add(merkle_inner_mark);
    for (const node& each : outdated.children) {
        stream.add(each.hash);
    }
    outdated.hash = stream.finish();
    outdated.is_outdated = false;
    return hashed + fanout * sizeof(digest256);
}

digest256 merkle_tree::root() const {
    update(std::numeric_limits<std::size_t>::max());
    return root_.hash;
}

std::array<digest256, merkle_tree::fanout> merkle_tree::children(const key_range& subtree) const {
    if (subtree.bits % level_bits != 0 || subtree.bits >= 64) {
        throw_error(errc::invalid_options,
                    fmt::format("reading a Merkle tree: expected a prefix of 0, 4, ... or 60 bits, found {}",
                                subtree.bits));
    }
    update(std::numeric_limits<std::size_t>::max());
    const node& around = find(subtree);
    std::array<digest256, fanout> hashes{};
    if (!around.children.empty()) {
        std::ranges::transform(around.children, hashes.begin(), &node::hash);
        return hashes;
    }
    sha256_stream stream;
    for (std::size_t index = 0; index < fanout; ++index) {
        hashes[index] = hash_leaf(words_in(around, child(subtree, index)), stream);
    }
    return hashes;
}

// --- Comparing.

std::vector<std::uint64_t> merkle_tree::difference(const merkle_tree& other) const {
    if (entry_words_ != other.entry_words_) {
        throw_error(errc::invalid_options,
                    fmt::format("comparing Merkle trees: expected values of {} bytes in both, found {}",
                                8 * entry_words_ - 8, 8 * other.entry_words_ - 8));
    }
    std::vector<std::uint64_t> keys;
    if (root() != other.root()) {
        compare(other, {}, keys);
    }
    return keys;
}

void merkle_tree::compare(const merkle_tree& other, const key_range& subtree,
                          std::vector<std::uint64_t>& keys) const {
    const node& ours = find(subtree);
    const node& theirs = other.find(subtree);
    if (!ours.children.empty() && !theirs.children.empty()) {
        for (std::size_t index = 0; index < fanout; ++index) {
            if (ours.children[index].hash != theirs.children[index].hash) {
                compare(other, child(subtree, index), keys);
            }
        }
        return;
    }
    std::vector<entry> both;
    std::ranges::merge(entries(subtree), other.entries(subtree), std::back_inserter(both), {}, &entry::key,
                       &entry::key);
    for (auto each = both.begin(); each != both.end();) {
        const bool is_in_both = each + 1 != both.end() && each[0].key == each[1].key;
        if (!is_in_both || each[0].value != each[1].value) {
            keys.push_back(each->key);
        }
        each += is_in_both ? 2 : 1;
    }
}

} // namespace phoenix::replication
