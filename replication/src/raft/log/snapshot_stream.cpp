#include "raft/log/snapshot_stream.hpp"

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/replication/error.hpp>

#include "raft/log/log_record.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace phoenix::replication::raft {

namespace {

constexpr auto point_record = record_kind{1};
/// Bytes of a part that continues in the next record.
constexpr auto piece_record = record_kind{2};
constexpr auto part_end_record = record_kind{3};
constexpr auto hash_record = record_kind{4};

constexpr std::size_t piece_bytes_max = 64UL * 1024 - record_header_bytes;

[[nodiscard]] std::uint64_t chain_hash(std::uint64_t before, std::span<const std::byte> piece) {
    crdt::byte_writer both;
    both.write_fixed64(before);
    both.write_fixed64(crdt::hash_bytes(piece));
    return crdt::hash_bytes(both.bytes());
}

} // namespace

std::vector<std::byte> first_snapshot_record(const snapshot_point& point) {
    crdt::byte_writer out;
    write_point(out, point);
    for (const term_start& each : point.terms) {
        out.write_varint(each.index.value);
        out.write_varint(each.term.value);
    }
    return make_record(point_record, 0, out.bytes());
}

net::task<std::span<const std::byte>> snapshot_encoder::next() {
    if (!state_) {
        co_return std::span<const std::byte>();
    }
    record_ = number_ == 0 ? first_snapshot_record(point_) : next_of_state();
    ++number_;
    co_return std::span<const std::byte>(record_);
}

std::vector<std::byte> snapshot_encoder::next_of_state() {
    if (part_done_ == part_.size()) {
        part_.clear();
        part_done_ = 0;
        state_->write_next(part_);
    }
    if (part_.size() == 0) {
        state_.reset();
        part_.write_fixed64(hash_);
        return make_record(hash_record, number_, part_.bytes());
    }
    const std::span<const std::byte> piece =
        part_.bytes().subspan(part_done_, std::min(part_.size() - part_done_, piece_bytes_max));
    part_done_ += piece.size();
    hash_ = chain_hash(hash_, piece);
    return make_record(part_done_ == part_.size() ? part_end_record : piece_record, number_, piece);
}

std::optional<std::span<const std::byte>> snapshot_decoder::take(std::span<const std::byte> bytes) {
    const record next = open_record(bytes, number_);
    const bool is_known_kind = next.kind >= point_record && next.kind <= hash_record;
    const bool is_in_order = !is_complete_ && (next.kind == point_record) == (number_ == 0) &&
                             (next.kind != hash_record || has_whole_part_);
    if (!is_known_kind || !is_in_order) {
        throw_error(errc::unreadable_data, fmt::format("a snapshot has an unexpected record {}", number_));
    }
    ++number_;
    crdt::byte_reader in(next.payload);
    if (next.kind == point_record) {
        point_ = read_point(in);
        while (in.remaining() > 0 && point_.terms.size() < snapshot_point::terms_max) {
            point_.terms.push_back(
                {log_index(in.read_varint(point_.index.value, "the first index of a term")),
                 term(in.read_varint(point_.term.value, "a term"))});
        }
        return std::nullopt;
    }
    if (next.kind == hash_record) {
        // Each record has a checksum, but a resumed transfer can mix the intact records of two members whose states
        // differ. Only the hash of the whole state reveals that.
        if (in.read_fixed64() != hash_) {
            throw_error(errc::unreadable_data, "the state in a snapshot has the wrong hash");
        }
        is_complete_ = true;
        return std::nullopt;
    }
    // The hash does not cover the first record. A state under the wrong index would make the member skip entries, or
    // apply them twice.
    const bool begins_state = number_ == 2;
    if (begins_state && (log_index(in.read_varint()) != point_.index ||
                         std::chrono::microseconds(in.read_varint()) != point_.time)) {
        throw_error(errc::unreadable_data,
                    fmt::format("expected a snapshot with the state at entry {}, found another state",
                                point_.index.value));
    }
    if (has_whole_part_) {
        part_.clear();
    }
    hash_ = chain_hash(hash_, next.payload);
    part_.insert(part_.end(), next.payload.begin(), next.payload.end());
    has_whole_part_ = next.kind == part_end_record;
    return has_whole_part_ ? std::optional<std::span<const std::byte>>(part_) : std::nullopt;
}

net::task<snapshot_point> verify_snapshot(std::string path) {
    file_records from = co_await file_records::open(std::move(path));
    snapshot_decoder decoder;
    while (!decoder.is_complete()) {
        const std::span<const std::byte> next = co_await from.next();
        decoder.take(next);
    }
    co_return decoder.point();
}

} // namespace phoenix::replication::raft
