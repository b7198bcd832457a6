#include <phoenix/replication/merkle_tree.hpp>

#include <phoenix/config.hpp>
#include <phoenix/replication/error.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <cstring>
#include <iterator>
#include <limits>
#include <new>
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

/// Rounds a number of slots up to one that fills its block of malloc. Doubling would leave a third of them unused.
[[nodiscard]] constexpr std::size_t leaf_capacity(std::size_t slots) noexcept {
    return (slots + 1) / 4 * 4 + 2;
}

} // namespace

merkle_tree::merkle_tree(std::size_t value_bytes) : entry_words_(1 + value_bytes / 8) {
    if (value_bytes == 0 || value_bytes % 8 != 0 || value_bytes > sizeof(digest256)) {
        throw_error(errc::invalid_options,
                    fmt::format("creating a Merkle tree: expected values of 8, 16, 24 or 32 bytes, found {}",
                                value_bytes));
    }
}

merkle_tree::merkle_tree(const merkle_tree& other)
    : entry_words_(other.entry_words_), pages_(other.pages_), root_(other.root_.clone()) {}

merkle_tree& merkle_tree::operator=(const merkle_tree& other) {
    if (this != &other) {
        *this = merkle_tree(other);
    }
    return *this;
}

merkle_tree::node merkle_tree::node::clone() const {
    node copy{nullptr, slots, attached, size, hash};
    if (children != nullptr) {
        copy.children = std::make_unique<std::array<node, fanout>>();
        std::ranges::transform(*children, copy.children->begin(), &node::clone);
    }
    return copy;
}

// --- Searching.

merkle_tree::node& merkle_tree::find(const key_range& range) const noexcept {
    node* found = &root_;
    for (unsigned bits = 0; found->children != nullptr && bits + level_bits <= range.bits;
         bits += level_bits) {
        found = &(*found->children)[child_index(range.first(), bits)];
    }
    return *found;
}

const std::uint64_t* merkle_tree::words_of(std::size_t slot) const noexcept {
    return &pages_[slot / page_slots].words[slot % page_slots * entry_words_];
}

bool merkle_tree::has_value(std::size_t slot) const noexcept {
    return pages_[slot / page_slots].has_value[slot % page_slots];
}

std::uint64_t merkle_tree::key_at(std::size_t slot) const noexcept {
    return slot / page_slots < pages_.size() && pages_[slot / page_slots].attached > 0 ? *words_of(slot) : 0;
}

digest256 merkle_tree::value_at(std::size_t slot) const noexcept {
    digest256 value{};
    if (slot / page_slots < pages_.size() && has_value(slot)) {
        std::memcpy(value.data(), words_of(slot) + 1, 8 * (entry_words_ - 1));
    }
    return value;
}

std::optional<std::size_t> merkle_tree::find_slot(std::uint64_t key) const noexcept {
    for (const std::uint32_t slot : find({64, key}).slots) {
        if (*words_of(slot) == key) {
            return slot;
        }
    }
    return std::nullopt;
}

template <class Visit>
void merkle_tree::visit_range(const key_range& range, Visit visit) const {
    const node& around = find(range);
    if (around.children == nullptr) {
        return visit(around);
    }
    const unsigned bits = range.bits - range.bits % level_bits;
    for (std::size_t index = child_index(range.first(), bits); index <= child_index(range.last(), bits);
         ++index) {
        visit((*around.children)[index]);
    }
}

std::size_t merkle_tree::size(const key_range& range) const noexcept {
    std::size_t count = 0;
    visit_range(range, [&](const node& each) {
        count += each.children != nullptr ? each.size : 0;
        for (const std::uint32_t slot : each.slots) {
            count += has_value(slot) && range.contains(*words_of(slot)) ? 1U : 0U;
        }
    });
    return count;
}

void merkle_tree::gather(const node& from, const key_range& range, std::vector<std::uint64_t>& words) const {
    if (from.size == 0) {
        return;
    }
    if (from.children != nullptr) {
        for (const node& each : *from.children) {
            gather(each, range, words);
        }
        return;
    }
    // The keys are read in a loop of their own, so that their cache misses overlap.
    std::vector<std::pair<std::uint64_t, std::uint32_t>> sorted(from.slots.size());
    std::ranges::transform(from.slots, sorted.begin(),
                           [this](std::uint32_t slot) { return std::pair(*words_of(slot), slot); });
    std::erase_if(sorted,
                  [&](const auto& each) { return !range.contains(each.first) || !has_value(each.second); });
    std::ranges::sort(sorted, {}, [](const auto& each) { return each.first; });
    for (const auto& [key, slot] : sorted) {
        words.insert(words.end(), words_of(slot), words_of(slot) + entry_words_);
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
    const std::optional<std::size_t> found = find_slot(key);
    const std::size_t slot = found.value_or(root_.attached);
    if (!found) {
        attach(slot, key);
    }
    assign(slot, value);
    return !found;
}

bool merkle_tree::erase(std::uint64_t key) noexcept {
    const std::optional<std::size_t> slot = find_slot(key);
    if (!slot) {
        return false;
    }
    assign(*slot, std::nullopt);
    unlink(*slot);
    // The last entry fills the gap, so that insert() needs no list of free slots.
    const std::uint32_t last = root_.attached;
    if (*slot != last) {
        page& home = pages_[*slot / page_slots];
        std::copy_n(words_of(last), entry_words_, &home.words[*slot % page_slots * entry_words_]);
        home.has_value[*slot % page_slots] = true;
        std::ranges::replace(find({64, *words_of(last)}).slots, last, static_cast<std::uint32_t>(*slot));
    }
    clear_slot(last);
    return true;
}

template <class Visit>
void merkle_tree::visit_path(std::uint64_t key, Visit visit) noexcept {
    node* each = &root_;
    for (unsigned bits = 0; each != nullptr; bits += level_bits) {
        visit(*each);
        each = each->children == nullptr ? nullptr : &(*each->children)[child_index(key, bits)];
    }
}

void merkle_tree::attach(std::size_t slot, std::uint64_t key) {
    PHOENIX_ASSERT(slot < std::numeric_limits<std::uint32_t>::max(), "a slot fits into 32 bits", slot);
    pages_.resize(std::max(pages_.size(), slot / page_slots + 1));
    page& home = pages_[slot / page_slots];
    home.words.resize(page_slots * entry_words_);
    node* leaf = &root_;
    for (unsigned bits = 0; bits < 64 && (leaf->children != nullptr || leaf->attached == leaf_entries_max);
         bits += level_bits) {
        leaf->hash = {};
        if (leaf->children == nullptr) {
            split(*leaf, bits);
        }
        leaf = &(*leaf->children)[child_index(key, bits)];
    }
    if (leaf->slots.size() == leaf->slots.capacity()) {
        leaf->slots.reserve(leaf_capacity(leaf->slots.size() + 1));
    }
    leaf->slots.push_back(static_cast<std::uint32_t>(slot));
    home.words[slot % page_slots * entry_words_] = key;
    ++home.attached;
    visit_path(key, [](node& each) { ++each.attached; });
}

void merkle_tree::assign(std::size_t slot, const std::optional<digest256>& value) noexcept {
    const bool had_value = has_value(slot);
    if (!value && !had_value) {
        return;
    }
    page& home = pages_[slot / page_slots];
    home.has_value[slot % page_slots] = value.has_value();
    if (value) {
        std::memcpy(&home.words[slot % page_slots * entry_words_ + 1], value->data(), 8 * (entry_words_ - 1));
    }
    visit_path(*words_of(slot), [&](node& each) {
        each.hash = {};
        each.size = each.size + (value ? 1U : 0U) - (had_value ? 1U : 0U);
    });
}

void merkle_tree::detach(std::size_t slot) noexcept {
    assign(slot, std::nullopt);
    unlink(slot);
    clear_slot(slot);
}

void merkle_tree::unlink(std::size_t slot) noexcept {
    visit_path(*words_of(slot), [slot](node& each) {
        if (--each.attached <= leaf_entries_max / 2 && each.children != nullptr) {
            join(each);
        }
        std::erase(each.slots, static_cast<std::uint32_t>(slot));
    });
}

void merkle_tree::clear_slot(std::size_t slot) noexcept {
    page& home = pages_[slot / page_slots];
    home.words[slot % page_slots * entry_words_] = 0;
    home.has_value[slot % page_slots] = false;
    if (--home.attached == 0) {
        home = page();
    }
}

void merkle_tree::split(node& leaf, unsigned bits) const {
    auto parts = std::make_unique<std::array<node, fanout>>();
    for (const std::uint32_t slot : leaf.slots) {
        ++(*parts)[child_index(*words_of(slot), bits)].attached;
    }
    for (const std::uint32_t slot : leaf.slots) {
        node& part = (*parts)[child_index(*words_of(slot), bits)];
        part.slots.reserve(leaf_capacity(part.attached));
        part.slots.push_back(slot);
        part.size += has_value(slot) ? 1U : 0U;
    }
    leaf.children = std::move(parts);
    leaf.slots = std::vector<std::uint32_t>();
}

void merkle_tree::join(node& parent) noexcept {
    try {
        std::vector<std::uint32_t> slots;
        for (std::vector<const node*> left{&parent}; !left.empty();) {
            const node& next = *left.back();
            left.pop_back();
            slots.insert(slots.end(), next.slots.begin(), next.slots.end());
            for (std::size_t index = 0; next.children != nullptr && index < fanout; ++index) {
                left.push_back(&(*next.children)[index]);
            }
        }
        parent.slots = std::move(slots);
        parent.children.reset();
    } catch (const std::bad_alloc&) {
        // Joining only saves memory.
    }
}

// --- Hashes.

digest256 merkle_tree::hash_leaf(const node& from, const key_range& range, sha256_stream& stream) const {
    std::vector<std::uint64_t> words;
    words.reserve(from.size * entry_words_);
    gather(from, range, words);
    stream.add(merkle_leaf_mark);
    stream.add(std::as_bytes(std::span(words)));
    return stream.finish();
}

std::size_t merkle_tree::update(std::size_t bytes) const {
    if (is_up_to_date()) {
        return 0;
    }
    sha256_stream stream;
    return rehash(root_, std::max<std::size_t>(bytes, 1), stream);
}

std::size_t merkle_tree::rehash(node& outdated, std::size_t bytes, sha256_stream& stream) const {
    std::size_t hashed = 0;
    for (std::size_t index = 0; outdated.children != nullptr && index < fanout; ++index) {
        node& each = (*outdated.children)[index];
        if (each.is_outdated() && hashed < bytes) {
            hashed += rehash(each, bytes - hashed, stream);
        }
        if (each.is_outdated()) {
            return hashed;
        }
    }
    if (outdated.size <= leaf_entries_max || outdated.children == nullptr) {
        outdated.hash = hash_leaf(outdated, {}, stream);
        // SHA-256 pads each message with up to one block.
        return hashed + 8 * entry_words_ * outdated.size + 64;
    }
    stream.add(merkle_inner_mark);
    for (const node& each : *outdated.children) {
        stream.add(each.hash);
    }
    outdated.hash = stream.finish();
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
    if (around.children != nullptr) {
        std::ranges::transform(*around.children, hashes.begin(), &node::hash);
        return hashes;
    }
    sha256_stream stream;
    for (std::size_t index = 0; index < fanout; ++index) {
        hashes[index] = hash_leaf(around, child(subtree, index), stream);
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
    if (ours.children != nullptr && theirs.children != nullptr) {
        for (std::size_t index = 0; index < fanout; ++index) {
            if ((*ours.children)[index].hash != (*theirs.children)[index].hash) {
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
