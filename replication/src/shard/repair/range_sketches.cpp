#include "shard/repair/range_sketches.hpp"

#include <cstring>
#include <utility>

namespace phoenix::replication {

namespace {

/// A subtree is split above this number of entries, and joined again below half of it.
constexpr std::size_t unsplit_entries_max = 1024;

[[nodiscard]] std::size_t digit_after(unsigned bits, std::uint64_t key) noexcept {
    return key_range::of(key, bits + merkle_tree::level_bits).prefix % merkle_tree::fanout;
}

} // namespace

field_element key_hash_in(std::uint64_t key) noexcept {
    return field_element(key >> (64 - field_element::bits));
}

field_element value_hash_in(const digest256& value) noexcept {
    std::uint64_t word = 0;
    std::memcpy(&word, value.data(), sizeof(word));
    return field_element(word);
}

void range_sketches::change(field_element key_hash, field_element before, field_element after) {
    if (before == after) {
        return;
    }
    key_sketch term;
    term.add(key_hash, after - before);
    const bool is_added = before == field_element();
    subtree* each = &root_;
    unsigned bits = 0;
    for (;; bits += merkle_tree::level_bits) {
        each->sketch += term;
        each->entries = each->entries + (is_added ? 1U : 0U) - (after == field_element() ? 1U : 0U);
        if (each->entries < unsplit_entries_max / 2) {
            each->children = std::vector<subtree>();
        }
        if (each->children.empty()) {
            break;
        }
        each = &each->children[digit_after(bits, tree_key(key_hash))];
    }
    if (is_added && each->entries > unsplit_entries_max && bits < 64) {
        std::vector<subtree> parts(merkle_tree::fanout);
        for (std::size_t index = 0; index < parts.size(); ++index) {
            parts[index] = add_up(merkle_tree::child(key_range::of(tree_key(key_hash), bits), index));
        }
        each->children = std::move(parts);
    }
}

key_sketch range_sketches::of(const key_range& range) const {
    const subtree* around = &root_;
    unsigned bits = 0;
    for (; !around->children.empty() && bits + merkle_tree::level_bits <= range.bits;
         bits += merkle_tree::level_bits) {
        around = &around->children[digit_after(bits, range.first())];
    }
    if (bits == range.bits) {
        return around->sketch;
    }
    if (around->children.empty()) {
        return add_up(range).sketch;
    }
    key_sketch sum;
    for (std::size_t index = digit_after(bits, range.first()); index <= digit_after(bits, range.last());
         ++index) {
        sum += around->children[index].sketch;
    }
    return sum;
}

range_sketches::subtree range_sketches::add_up(const key_range& range) const {
    subtree sum;
    for (const merkle_tree::entry& each : tree_.entries(range)) {
        sum.sketch.add(key_hash_in(each.key), value_hash_in(each.value));
        ++sum.entries;
    }
    return sum;
}

} // namespace phoenix::replication
