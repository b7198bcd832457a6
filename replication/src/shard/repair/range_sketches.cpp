#include "shard/repair/range_sketches.hpp"

#include <cstring>

namespace phoenix::replication {

namespace {

/// A subtree is split above this number of entries, and joined again below half of it.
constexpr std::size_t unsplit_entries_max = 1024;
/// A call of of() begins no further part after this number of entries.
constexpr std::size_t sketched_entries_an_attempt = 256;
/// Adding up this many sketches counts as one entry.
constexpr std::size_t sums_an_entry = 4;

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

void range_sketches::change(field_element key_hash, field_element before, field_element after) noexcept {
    if (before == after) {
        return;
    }
    subtree* each = &root_;
    for (unsigned bits = 0;; bits += merkle_tree::level_bits) {
        if (each->entries) {
            *each->entries += before == field_element() ? 1U : 0U;
            *each->entries -= after == field_element() ? 1U : 0U;
        }
        if (each->children.empty()) {
            break;
        }
        each->changes_left = 0;
        each = &each->children[digit_after(bits, tree_key(key_hash))];
    }
    if (each->changes_left > 0 && --each->changes_left > 0) {
        each->sketch.add(key_hash, after - before);
    }
}

std::optional<key_sketch> range_sketches::of(const key_range& range) {
    key_sketch sum;
    if (add(root_, {}, range, sum)) {
        return sum;
    }
    work_ = 0;
    return std::nullopt;
}

bool range_sketches::add(subtree& node, const key_range& covered, const key_range& wanted, key_sketch& sum) {
    if (!node.entries) {
        node.entries = tree_.size(covered);
    }
    const std::size_t entries = *node.entries;
    if (entries < unsplit_entries_max / 2 && !node.children.empty()) {
        node.children = std::vector<subtree>();
        node.changes_left = 0;
    } else if (entries > unsplit_entries_max && node.children.empty()) {
        node.children.resize(merkle_tree::fanout);
        node.changes_left = 0;
    }
    if (wanted.bits > covered.bits) {
        return add_parts(node, covered, wanted, sum);
    }
    if (node.changes_left == 0) {
        key_sketch fresh;
        if (work_ >= sketched_entries_an_attempt || !add_parts(node, covered, covered, fresh)) {
            return false;
        }
        node.sketch = fresh;
        work_ += node.children.size() / sums_an_entry;
    }
    node.changes_left = node.children.empty() ? entries / 2 + 1 : 1;
    sum += node.sketch;
    return true;
}

bool range_sketches::add_parts(subtree& node, const key_range& covered, const key_range& wanted,
                               key_sketch& sum) {
    if (node.children.empty()) {
        if (work_ >= sketched_entries_an_attempt) {
            return false;
        }
        for (const merkle_tree::entry& each : tree_.entries(wanted)) {
            sum.add(key_hash_in(each.key), value_hash_in(each.value));
            ++work_;
        }
        return true;
    }
    const std::size_t last = digit_after(covered.bits, wanted.last());
    for (std::size_t index = digit_after(covered.bits, wanted.first()); index <= last; ++index) {
        if (!add(node.children[index], merkle_tree::child(covered, index), wanted, sum)) {
            return false;
        }
    }
    return true;
}

} // namespace phoenix::replication
