// The keyed hash function for the keys and contents of objects: XXH3-128 or SHA-256 (docs/reference/wire-clients.md,
// "Repairs"). Not thread-safe.
#pragma once

#include <phoenix/crdt/detail/keyed_hash.hpp>
#include <phoenix/replication/detail/sha256.hpp>
#include <phoenix/replication/options.hpp>

#include <cstddef>
#include <optional>
#include <span>
#include <vector>

namespace phoenix::replication {

class object_hash {
public:
    /// Hashes one message in parts.
    class stream {
    public:
        /// `function` must outlive the stream.
        explicit stream(const object_hash& function);

        void add(std::span<const std::byte> part);
        [[nodiscard]] digest256 finish();

    private:
        /// One of the two is set.
        std::optional<crdt::keyed_hash::stream> xxh3_;
        std::optional<sha256_stream> sha256_;
    };

    object_hash(std::span<const std::byte> key, repair_method method);

    /// The size of a hash, in bytes. The rest of a digest256 is zero.
    [[nodiscard]] std::size_t size() const noexcept {
        return sha256_ ? sizeof(digest256) : sizeof(crdt::hash128);
    }

    [[nodiscard]] digest256 operator()(std::span<const std::byte> message) const;

private:
    std::vector<std::byte> key_;
    crdt::keyed_hash xxh3_;
    mutable std::optional<sha256_stream> sha256_;
};

} // namespace phoenix::replication
