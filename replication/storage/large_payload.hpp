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

    /// Returns the next piece, or an empty span at the end. A piece is valid until the next call. If next() throws
    /// std::system_error, the journal is interrupted.
    [[nodiscard]] virtual std::span<const std::byte> next() = 0;

    /// Makes next() return the same bytes again, from the beginning.
    virtual void rewind() = 0;
};

} // namespace phoenix::replication
