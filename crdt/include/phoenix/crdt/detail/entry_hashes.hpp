// Hashes of the entries of a large table. They show another replica which of its own entries differ.
//
//   // Writes the key, then the rest of the entry. Returns the size of the key in bytes.
//   const auto write = [](byte_writer& out, const entry& each) { ... };
//   const entry_hashes theirs(their_table, seed, write);
//   theirs.for_each_different(my_table, write, [&](const entry& each) { delta.add(each); });
//
// Used in the digests of types without dots (replica.hpp), such as lww_map. There are three rows of buckets. The hash
// of an entry's key assigns the entry to one bucket in each row. Each bucket stores the sum of the hashes of its
// entries. An entry counts as different if all three of its buckets differ between the tables. For n entries, a row has
// sqrt(2n) buckets, so the hashes of 100,000 entries take 5 kB. Some equal entries also count as different. Among
// 100,000 entries, 10 real differences cause about 1 such false positive, and 100 cause about 800.
//
// A difference goes unnoticed if the two tables' sums for a bucket are equal by chance. The probability is below 2^-30.
// A later comparison with another seed then finds the difference.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/detail/keyed_hash.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace phoenix::crdt {

class entry_hashes {
public:
    /// For tables with at most this many entries, digests should list the entries instead of hashing them.
    static constexpr std::size_t most_listed = 16;

    entry_hashes() = default;

    template <class Table, class Write>
    entry_hashes(const Table& entries, std::uint64_t seed, const Write& write)
        : entry_hashes(seed, row_size(entries.size())) {
        (void)add(entries, write);
    }

    /// True if there are no hashes, as after default construction.
    [[nodiscard]] bool empty() const noexcept { return sums_.empty(); }

    /// Calls visit(entry) for each entry in `entries` that is missing or different in the other table, and for some
    /// false positives.
    template <class Table, class Write, class Visitor>
    void for_each_different(const Table& entries, const Write& write, Visitor&& visit) const {
        entry_hashes mine(seed_, sums_.size());
        const std::vector<buckets> all = mine.add(entries, write);
        auto indices = all.begin();
        for (const auto& each : entries) {
            if (differs(mine, *indices)) {
                visit(each);
            }
            ++indices;
        }
    }

    friend bool operator==(const entry_hashes&, const entry_hashes&) = default;

    void write(byte_writer& out) const;
    [[nodiscard]] static entry_hashes read(byte_reader& in);

private:
    static constexpr std::size_t rows = 3;

    /// One sum for each row.
    using sums = std::array<std::uint32_t, rows>;
    /// The index of an entry's bucket in each row.
    using buckets = std::array<std::uint32_t, rows>;

    entry_hashes(std::uint64_t seed, std::size_t row_size) : seed_(seed), sums_(row_size) {}

    [[nodiscard]] static std::size_t row_size(std::size_t entries);

    /// Adds the hashes of the entries to their buckets, and returns the buckets of each entry.
    template <class Table, class Write>
    std::vector<buckets> add(const Table& entries, const Write& write) {
        const keyed_hash hash(seed_);
        std::vector<buckets> all;
        all.reserve(entries.size());
        byte_writer bytes;
        for (const auto& each : entries) {
            bytes.clear();
            const std::size_t key_size = write(bytes, each);
            all.push_back(add(hash, bytes.bytes(), key_size));
        }
        return all;
    }

    buckets add(const keyed_hash& hash, std::span<const std::byte> entry, std::size_t key_size);
    [[nodiscard]] bool differs(const entry_hashes& other, const buckets& of) const noexcept;

    std::uint64_t seed_ = 0;
    /// `sums_[i][r]` is the sum of the hashes in bucket `i` of row `r`, modulo 2^32.
    std::vector<sums> sums_;
};

} // namespace phoenix::crdt
