#include <phoenix/replication/detail/storage/record.hpp>

#include <phoenix/codec/crc32c.hpp>
#include <phoenix/config.hpp>

#include <algorithm>
#include <cstring>
#include <limits>

namespace phoenix::replication {

namespace {

struct header {
    std::uint32_t payload_crc;
    std::uint32_t length;
    std::uint32_t kind;
    std::uint32_t header_crc;
    std::uint64_t number;
    std::uint32_t generation;
    /// Number of records, including this one, that were not durable when this one was written.
    std::uint32_t pending;
};

static_assert(sizeof(header) == record_header_bytes);

/// The value of header::pending if no record is known to be durable.
constexpr std::uint32_t all_pending = std::numeric_limits<std::uint32_t>::max();

/// Returns the checksum of a header, without its field `header_crc`.
[[nodiscard]] std::uint32_t crc_of(header of) noexcept {
    // The salt prevents zeros from being a valid header.
    constexpr std::uint32_t salt = 0x50'48'58'4A;
    of.header_crc = salt;
    return codec::crc32c(std::as_bytes(std::span(&of, 1)));
}

[[nodiscard]] header header_of(const record_head& head, std::size_t length, std::uint32_t crc) noexcept {
    PHOENIX_ASSERT(length <= std::numeric_limits<std::uint32_t>::max(), "a record has less than 4 GiB",
                   length);
    header made{crc,
                static_cast<std::uint32_t>(length),
                static_cast<std::uint32_t>(head.kind),
                0,
                head.number,
                head.generation,
                static_cast<std::uint32_t>(std::min<std::uint64_t>(head.number - head.durable, all_pending))};
    made.header_crc = crc_of(made);
    return made;
}

} // namespace

void append_record(std::vector<std::byte>& to, const record_head& head,
                   std::span<const std::span<const std::byte>> pieces) {
    const std::size_t begin = to.size();
    to.resize(begin + record_header_bytes);
    std::uint32_t crc = 0;
    for (const std::span<const std::byte> each : pieces) {
        crc = codec::crc32c(each, crc);
        to.insert(to.end(), each.begin(), each.end());
    }
    const std::size_t length = to.size() - begin - record_header_bytes;
    to.resize(begin + record_bytes(length));
    const header made = header_of(head, length, crc);
    std::memcpy(to.data() + begin, &made, sizeof(made));
}

void append_record_header(std::vector<std::byte>& to, const record_head& head, std::size_t payload_bytes,
                          std::uint32_t checksum) {
    const header made = header_of(head, payload_bytes, checksum);
    to.resize(to.size() + sizeof(made));
    std::memcpy(to.data() + to.size() - sizeof(made), &made, sizeof(made));
}

std::optional<std::size_t> record_size(std::span<const std::byte> header_bytes) noexcept {
    if (header_bytes.size() < record_header_bytes) {
        return std::nullopt;
    }
    header found;
    std::memcpy(&found, header_bytes.data(), sizeof(found));
    // The header has its own checksum, so that a damaged length cannot make a reader allocate gigabytes.
    return found.header_crc == crc_of(found) ? std::optional(record_bytes(found.length)) : std::nullopt;
}

std::optional<record> read_record(std::span<const std::byte> segment, std::size_t at) noexcept {
    PHOENIX_ASSERT(at % 8 == 0, "records are aligned to 8 bytes", at);
    if (at > segment.size() || segment.size() - at < record_header_bytes) {
        return std::nullopt;
    }
    header found;
    std::memcpy(&found, segment.data() + at, sizeof(found));
    // A search for intact records scans a lot of unused space. This check rejects it faster than the checksum would.
    const bool is_unused = found.header_crc == 0 && found.length == 0 && found.number == 0;
    if (is_unused || found.header_crc != crc_of(found) || record_bytes(found.length) > segment.size() - at) {
        return std::nullopt;
    }
    const std::span<const std::byte> payload = segment.subspan(at + record_header_bytes, found.length);
    if (codec::crc32c(payload) != found.payload_crc) {
        return std::nullopt;
    }
    const std::uint64_t durable = found.pending == all_pending ? 0 : found.number - found.pending;
    return record{{record_kind{found.kind}, found.number, durable, found.generation}, payload};
}

} // namespace phoenix::replication
