// A record's payload that is too large to be copied or checksummed in one turn of the event loop.
#pragma once

#include <cstddef>
#include <span>

namespace phoenix::replication {

/// A source of bytes. The journal reads it twice: first for the checksum, then to write it.
class large_payload {
public:
    large_payload() = default;
    large_payload(const large_payload&) = delete;
    large_payload& operator=(const large_payload&) = delete;
    virtual ~large_payload() = default;

    /// The total size of the pieces.
    [[nodiscard]] virtual std::size_t size() const noexcept = 0;

    /// Returns the next piece, which is valid until the next call; an empty one after the last. If this throws
    /// std::system_error, the journal is interrupted.
    [[nodiscard]] virtual std::span<const std::byte> next() = 0;

    /// Makes next() begin again, and return the same bytes.
    virtual void rewind() = 0;
};

} // namespace phoenix::replication
