// The parts of large requests whose last part is not applied yet. They belong to the state of the Raft group.
#pragma once

#include <phoenix/crdt/byte_stream.hpp>

#include <peer/protocol/raft_request.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

namespace resp {

class raft_uploads {
public:
    /// The limit for all uploads together.
    static constexpr std::size_t bytes_max = 256UL * 1024 * 1024;

    [[nodiscard]] bool empty() const noexcept { return uploads_.empty(); }

    /// Stores a part other than the last. Drops its upload instead if an earlier part is missing or there is no room.
    void add(const raft_part& part, std::chrono::microseconds now);

    /// Returns the request that ends with this part; nothing if it is incomplete. Throws crdt::decode_error.
    [[nodiscard]] std::optional<raft_request> assemble(const raft_part& last) const;

    void remove(std::uint64_t id) { uploads_.erase(id); }

    /// Removes the uploads that have made no progress for a minute.
    void remove_abandoned(std::chrono::microseconds now);

    void write(phoenix::crdt::byte_writer& out) const;
    [[nodiscard]] static raft_uploads read(phoenix::crdt::byte_reader& in);

private:
    struct upload {
        std::vector<std::byte> bytes;
        /// The group's time at the latest part.
        std::chrono::microseconds extended{0};
    };

    std::map<std::uint64_t, upload> uploads_;
};

} // namespace resp
