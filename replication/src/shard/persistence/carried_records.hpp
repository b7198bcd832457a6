// Copies of the journal records of some shards, which are appended again so that the journal can release the originals.
//
// A restart may read some originals before the copies. That is harmless, since joins are idempotent, and since the copies
// include all later records of their shard, in their order. Not thread-safe.
#pragma once

#include <phoenix/replication/detail/storage/journal_reader.hpp>

#include "shard/persistence/manifest.hpp"

#include <cstdint>
#include <map>
#include <span>
#include <vector>

namespace phoenix::replication {

class carried_records {
public:
    struct shard_records {
        shard_id shard;
        /// The shard needs no record before this one.
        std::uint64_t first = 0;
        std::map<std::uint64_t, kept_record> by_number = {};
        std::size_t bytes = 0;
    };

    explicit carried_records(std::size_t bytes_max = 0) noexcept : room_(bytes_max) {}

    void add_shard(const copy_tag& tag, std::uint64_t first) { copies_[tag.copy] = {tag.shard, first}; }

    /// Keeps a record if its shard was added. Gives the shard up if there is no room for the record.
    void add(std::uint64_t copy, std::uint64_t number, record_kind kind,
             std::span<const std::span<const std::byte>> pieces) {
        const auto found = copies_.find(copy);
        if (found == copies_.end() || number < found->second.first ||
            found->second.by_number.contains(number)) {
            return;
        }
        kept_record kept{kind, {}};
        for (const std::span<const std::byte> each : pieces) {
            if (each.size() > room_) {
                return give_up(copy);
            }
            room_ -= each.size();
            found->second.bytes += each.size();
            kept.payload.insert(kept.payload.end(), each.begin(), each.end());
        }
        found->second.by_number[number] = std::move(kept);
    }

    void give_up(std::uint64_t copy) noexcept {
        if (const auto removed = copies_.extract(copy)) {
            room_ += removed.mapped().bytes;
        }
    }

    /// By copy_tag::copy.
    [[nodiscard]] const std::map<std::uint64_t, shard_records>& copies() const noexcept { return copies_; }

private:
    std::map<std::uint64_t, shard_records> copies_;
    std::size_t room_;
};

} // namespace phoenix::replication
