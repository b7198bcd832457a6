// The digest of a grow_set or a two_phase_set. It lists the elements of a small set, and hashes those of a large one.
#pragma once

#include <phoenix/crdt/detail/entry_hashes.hpp>
#include <phoenix/crdt/detail/sorted_keys.hpp>

#include <cstddef>
#include <cstdint>

namespace phoenix::crdt::detail {

/// `Table` is a key_table of the elements.
template <class Table>
class keys_digest {
    using key = typename Table::key_type;

public:
    keys_digest() = default;

    keys_digest(const Table& keys, std::uint64_t seed) {
        if (keys.size() <= entry_hashes::most_listed) {
            listed_ = keys;
        } else {
            hashes_ = entry_hashes(keys, seed, write_key);
        }
    }

    /// True if the described set certainly has this element.
    [[nodiscard]] bool lists(const key& element) const { return listed_.contains(element); }

    /// Calls visit(element) for each element of `keys` that the described set lacks, and for some false positives.
    template <class Visitor>
    void for_each_missing(const Table& keys, Visitor&& visit) const {
        if (!hashes_.empty()) {
            hashes_.for_each_different(keys, write_key, visit);
            return;
        }
        for (const key& each : keys) {
            if (!lists(each)) {
                visit(each);
            }
        }
    }

    friend bool operator==(const keys_digest& a, const keys_digest& b) {
        return a.listed_ == b.listed_ && a.hashes_ == b.hashes_;
    }

    void write(byte_writer& out) const {
        hashes_.write(out);
        if (hashes_.empty()) {
            write_keys(out, listed_);
        }
    }

    [[nodiscard]] static keys_digest read(byte_reader& in) {
        keys_digest made;
        made.hashes_ = entry_hashes::read(in);
        if (made.hashes_.empty()) {
            made.listed_ = read_keys<Table>(in);
        }
        return made;
    }

private:
    static std::size_t write_key(byte_writer& out, const key& each) {
        write_value(out, each);
        return out.size();
    }

    Table listed_;
    entry_hashes hashes_;
};

} // namespace phoenix::crdt::detail
