// The digest of an lww_map. For a small map, it lists the winning writes without their values. For a large map, it has
// hashes of the entries instead.
#pragma once

#include <phoenix/crdt/detail/entry_hashes.hpp>
#include <phoenix/crdt/detail/sorted_keys.hpp>
#include <phoenix/crdt/detail/write_stamp.hpp>

#include <algorithm>
#include <compare>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

namespace phoenix::crdt {

/// Selects which write wins if a put and a removal have the same timestamp.
enum class lww_bias : std::uint8_t { add, remove };

/// Compares two writes of one key by time, bias and replica. Two puts by one replica with the same timestamp
/// compare equal, so the caller must also compare their values.
template <lww_bias Bias>
[[nodiscard]] std::strong_ordering compare_writes(const write_stamp& a, bool a_puts, const write_stamp& b,
                                                  bool b_puts) noexcept {
    if (const auto by_time = a.time <=> b.time; by_time != 0) {
        return by_time;
    }
    if (a_puts != b_puts) {
        return a_puts == (Bias == lww_bias::add) ? std::strong_ordering::greater : std::strong_ordering::less;
    }
    return a.by <=> b.by;
}

template <class Key, lww_bias Bias>
struct lww_map_digest {
    struct write_mark {
        Key key;
        write_stamp stamp;
        /// Hash of the value that was put; empty for a removal.
        std::optional<std::uint64_t> value_hash;

        friend bool operator==(const write_mark&, const write_mark&) = default;

        /// Precondition: both marks have the same key.
        [[nodiscard]] bool loses_to(const write_mark& other) const noexcept {
            const auto order = compare_writes<Bias>(stamp, value_hash.has_value(), other.stamp,
                                                    other.value_hash.has_value());
            return order < 0 || (order == 0 && value_hash < other.value_hash);
        }
    };

    /// Sorted by key; empty if there are hashes.
    std::vector<write_mark> marks;
    entry_hashes hashes;

    [[nodiscard]] const write_mark* find(const Key& key) const {
        const auto found = std::ranges::lower_bound(marks, key, detail::key_less<Key>(), &write_mark::key);
        return found != marks.end() && detail::key_equal<Key>()(found->key, key) ? &*found : nullptr;
    }

    friend bool operator==(const lww_map_digest&, const lww_map_digest&) = default;

    void write(byte_writer& out) const {
        hashes.write(out);
        if (!hashes.empty()) {
            return;
        }
        out.write_varint(marks.size());
        for (const write_mark& each : marks) {
            write_value(out, each.key);
            each.stamp.write(out);
            out.write_byte(each.value_hash ? 1 : 0);
            if (each.value_hash) {
                out.write_fixed64(*each.value_hash);
            }
        }
    }

    [[nodiscard]] static lww_map_digest read(byte_reader& in) {
        lww_map_digest made;
        made.hashes = entry_hashes::read(in);
        if (!made.hashes.empty()) {
            return made;
        }
        detail::ascending_reader<Key> keys;
        for (std::size_t left = in.read_count(5, "keys"); left > 0; --left) {
            write_mark each{keys.next(in), write_stamp::read(in), std::nullopt};
            if (read_value<bool>(in)) {
                each.value_hash = in.read_fixed64();
            }
            made.marks.push_back(std::move(each));
        }
        return made;
    }
};

} // namespace phoenix::crdt
