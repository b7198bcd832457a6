#include <phoenix/crdt/detail/entry_hashes.hpp>

#include <cmath>

namespace phoenix::crdt {

std::size_t entry_hashes::row_size(std::size_t entries) {
    return 1 + static_cast<std::size_t>(std::sqrt(2 * static_cast<double>(entries)));
}

entry_hashes::buckets entry_hashes::add(const keyed_hash& hash, std::span<const std::byte> entry,
                                        std::size_t key_size) {
    const hash128 of_key = hash(entry.first(key_size));
    const hash128 of_all = hash(entry);
    // If the entry consists only of a key, the two hashes are equal. To keep the choice of buckets independent of the
    // sums, the upper 96 bits of `of_key` choose the buckets, and the lowest 32 bits of `of_all` go into the sums.
    const std::array<std::uint64_t, rows> words{of_key.high >> 32, of_key.high & 0xffff'ffff,
                                                of_key.low >> 32};
    buckets indices;
    for (std::size_t row = 0; row < rows; ++row) {
        indices[row] = static_cast<std::uint32_t>(words[row] * sums_.size() >> 32);
        sums_[indices[row]][row] += static_cast<std::uint32_t>(of_all.low);
    }
    return indices;
}

bool entry_hashes::differs(const entry_hashes& other, const buckets& of) const noexcept {
    for (std::size_t row = 0; row < rows; ++row) {
        if (sums_[of[row]][row] == other.sums_[of[row]][row]) {
            return false;
        }
    }
    return true;
}

void entry_hashes::write(byte_writer& out) const {
    out.write_varint(sums_.size());
    if (sums_.empty()) {
        return;
    }
    out.write_varint(seed_);
    for (const sums& bucket : sums_) {
        for (const std::uint32_t sum : bucket) {
            out.write_fixed32(sum);
        }
    }
}

entry_hashes entry_hashes::read(byte_reader& in) {
    const std::size_t size = in.read_count(sizeof(sums), "hashes of entries");
    entry_hashes made(size > 0 ? in.read_varint() : 0, size);
    for (sums& bucket : made.sums_) {
        for (std::uint32_t& sum : bucket) {
            sum = in.read_fixed32();
        }
    }
    return made;
}

} // namespace phoenix::crdt
