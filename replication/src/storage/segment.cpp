#include <phoenix/replication/detail/storage/segment.hpp>

#include <phoenix/replication/error.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstring>

namespace phoenix::replication {

namespace {

/// The earlier format differs only in that its states use fewer encodings.
constexpr std::uint32_t format = 11;
constexpr std::uint32_t oldest_format = 10;
constexpr std::size_t alignment = 8;

/// The payload of a segment's first record.
struct begin_payload {
    std::uint32_t format;
    std::uint32_t follows_gap;
    std::uint64_t reserved;
    node_id node;
    std::uint64_t incarnation;
    std::uint64_t replaces_from;
    std::uint64_t durable;
    std::uint64_t cluster;
};

static_assert(record_bytes(sizeof(begin_payload)) == segment_begin_bytes);

} // namespace

void append_segment_begin(std::vector<std::byte>& to, const segment_begin& begin) {
    const begin_payload payload{format,           begin.follows_gap ? 1U : 0U, 0,
                                begin.owner.node, begin.owner.incarnation,     begin.replaces_from,
                                begin.durable,    begin.owner.cluster};
    append_record(to, {record_kind::segment_begin, begin.first, 0, begin.generation},
                  std::as_bytes(std::span(&payload, 1)));
}

std::size_t end_of_records(std::span<const std::byte> segment) noexcept {
    static constexpr std::array<std::byte, 4096> unused{};
    std::size_t end = segment.size();
    while (end >= unused.size() &&
           std::memcmp(&segment[end - unused.size()], unused.data(), unused.size()) == 0) {
        end -= unused.size();
    }
    return end;
}

std::optional<segment_begin> read_segment_begin(std::span<const std::byte> segment) {
    const std::optional<record> found = read_record(segment, 0);
    if (!found || found->kind != record_kind::segment_begin ||
        found->payload.size() < sizeof(begin_payload)) {
        return std::nullopt;
    }
    begin_payload payload;
    std::memcpy(&payload, found->payload.data(), sizeof(payload));
    if (payload.format < oldest_format || payload.format > format) {
        throw_error(errc::unsupported_format,
                    fmt::format("reading a journal: expected format {}, found {}. Use the release of Phoenix "
                                "that wrote this directory, or start with an empty one",
                                format, payload.format));
    }
    return segment_begin{.first = found->number,
                         .replaces_from = payload.replaces_from,
                         .durable = payload.durable,
                         .generation = found->generation,
                         .owner = {payload.cluster, payload.node, payload.incarnation},
                         .follows_gap = payload.follows_gap != 0};
}

std::optional<record> segment_walk::next() {
    if (expected_ >= limit_) {
        return std::nullopt;
    }
    std::optional<record> found = read(at_);
    if (!found || found->number != expected_) {
        // A loss of power can tear any record that was not synced, even if later ones are intact. Nobody relies on
        // those, so the journal simply ends here. But ending at a durable record would silently drop acknowledged data
        // (R. Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage", 2018).
        if (!was_durable()) {
            return std::nullopt;
        }
        const std::optional<found_record> later = find_later();
        if (!later) {
            damaged_.push_back({expected_, std::min(durable_, limit_ - 1)});
            expected_ = damaged_.back().last + 1;
            return std::nullopt;
        }
        damaged_.push_back({expected_, later->content.number - 1});
        found = later->content;
        at_ = later->at;
    }
    at_ += record_bytes(found->payload.size());
    expected_ = found->number + 1;
    return found;
}

std::optional<record> segment_walk::read(std::size_t at) const noexcept {
    std::optional<record> found = read_record(segment_, at);
    // Segments are reused without being erased, so the records of an earlier use still have valid checksums.
    if (found && (found->generation != generation_ || found->kind == record_kind::segment_begin)) {
        found.reset();
    }
    return found;
}

std::optional<segment_walk::found_record> segment_walk::find_later() const noexcept {
    const std::size_t end = end_of_records(segment_);
    for (std::size_t at = at_; at < end; at += alignment) {
        const std::optional<record> found = read(at);
        if (found && found->number > expected_ && found->number < limit_) {
            return found_record{*found, at};
        }
    }
    return std::nullopt;
}

bool segment_walk::was_durable() const noexcept {
    if (expected_ <= durable_) {
        return true;
    }
    const std::size_t end = end_of_records(segment_);
    // The length of an unreadable record is unknown, so a witness may begin at any aligned offset.
    for (std::size_t at = at_; at < end; at += alignment) {
        const std::optional<record> found = read(at);
        if (found && found->number > expected_ && found->durable >= expected_) {
            return true;
        }
    }
    return false;
}

} // namespace phoenix::replication
