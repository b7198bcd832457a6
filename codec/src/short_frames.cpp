#include <phoenix/codec/detail/short_frames.hpp>

#include <phoenix/codec/crc32c.hpp>

#include "checks.hpp"
#include "sparse_words.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <cstring>
#include <limits>
#include <utility>

namespace phoenix::codec {

namespace {

/// Is added to the number of entries if a batch is atomic.
constexpr std::uint32_t short_atomic_bit = 1U << 31;

using detail::field_words;
using detail::sparse_reader;
using detail::sparse_word_bytes_max;
using detail::write_sparse;

constexpr std::size_t word_bytes = sizeof(std::uint64_t);

/// Only this many bytes of a key or delta are compared with those of the previous entry. The rest is copied.
constexpr std::size_t compared_bytes_max = sizeof(field_words);

/// A batch is shortened if its keys and deltas are at most this large on average, or if they are small in total.
/// Otherwise, the saving is not worth copying the bytes twice more.
constexpr std::size_t small_entry_bytes = 96;
constexpr std::size_t small_batch_bytes = 2048;

[[nodiscard]] constexpr std::uint64_t pair_of(std::uint64_t low, std::uint64_t high) noexcept {
    return low | high << 32;
}

[[nodiscard]] constexpr std::uint32_t low_half(std::uint64_t word) noexcept {
    return static_cast<std::uint32_t>(word);
}

[[nodiscard]] constexpr std::uint32_t high_half(std::uint64_t word) noexcept {
    return static_cast<std::uint32_t>(word >> 32);
}

/// Returns a mask for the lowest `count` bytes of a word. `count` must be 1 to 7.
[[nodiscard]] constexpr std::uint64_t lowest_bytes(std::size_t count) noexcept {
    return (std::uint64_t{1} << 8 * count) - 1;
}

[[nodiscard]] std::uint64_t load_word(const std::byte* from) noexcept {
    std::uint64_t word = 0;
    std::memcpy(&word, from, word_bytes);
    return word;
}

/// Returns the last `count` bytes of a field, padded with zeros. `count` must be 1 to 7.
[[nodiscard]] std::uint64_t load_tail(std::span<const std::byte> field, std::size_t count) noexcept {
    if (field.size() >= word_bytes) {
        return load_word(field.last(word_bytes).data()) >> 8 * (word_bytes - count);
    }
    std::uint64_t word = 0;
    for (std::size_t at = 0; at < count; ++at) {
        word |= std::to_integer<std::uint64_t>(field[at]) << 8 * at;
    }
    return word;
}

[[nodiscard]] field_words words_of(std::span<const std::byte> field) noexcept {
    field_words words{};
    if (!field.empty()) {
        std::memcpy(words.data(), field.data(), std::min(field.size(), compared_bytes_max));
    }
    return words;
}

/// Zeroes the words that become unused when a field shrinks from `before` bytes to `now` bytes.
void clear_unused(field_words& words, std::size_t before, std::size_t now) noexcept {
    const std::size_t end = std::min(before, compared_bytes_max);
    for (std::size_t index = (now + word_bytes - 1) / word_bytes; index * word_bytes < end; ++index) {
        words[index] = 0;
    }
}

/// Writes a key or delta, and stores its beginning in `previous`. Returns the end of the output.
[[nodiscard]] std::byte* write_field(std::byte* out, std::span<const std::byte> field,
                                     field_words& previous) noexcept {
    const std::size_t compared = std::min(field.size(), compared_bytes_max);
    const std::size_t whole = compared / word_bytes;
    for (std::size_t index = 0; index < whole; ++index) {
        const std::uint64_t word = load_word(field.data() + index * word_bytes);
        out = write_sparse(out, word ^ std::exchange(previous[index], word));
    }
    if (const std::size_t tail = compared % word_bytes; tail != 0) {
        const std::uint64_t word = load_tail(field, tail);
        return write_sparse(out, (word ^ std::exchange(previous[whole], word)) & lowest_bytes(tail));
    }
    return std::ranges::copy(field.subspan(compared), out).out;
}

/// The reverse of write_field(). Reads a field of `size` bytes into `column`, from position `at` on.
void read_field(sparse_reader& in, std::size_t size, field_words& previous, std::vector<std::byte>& column,
                std::size_t at) {
    const std::size_t compared = std::min(size, compared_bytes_max);
    const std::size_t whole = compared / word_bytes;
    for (std::size_t index = 0; index < whole; ++index) {
        previous[index] ^= in.read_word();
    }
    if (const std::size_t tail = compared % word_bytes; tail != 0) {
        previous[whole] = (previous[whole] ^ in.read_word()) & lowest_bytes(tail);
    }
    const std::span<const std::byte> rest = in.read_bytes(size - compared);
    if (const std::size_t needed = at + compared_bytes_max + rest.size(); column.size() < needed) {
        column.resize(needed + needed / 4);
    }
    // A copy of a fixed size is faster. The next field overwrites the excess.
    std::memcpy(column.data() + at, previous.data(), compared_bytes_max);
    std::ranges::copy(rest, column.data() + at + compared);
}

using check_bytes = std::array<std::byte, 2>;

/// Returns a checksum of a batch's origin and number. The receiver infers both from the previous batch. If the two
/// sides disagreed about the previous batch, the receiver would join wrong data without this check.
[[nodiscard]] check_bytes check_of(const batch_head& head) noexcept {
    const std::array fields{head.origin.node, head.origin.incarnation, head.first};
    return std::bit_cast<check_bytes>(static_cast<std::uint16_t>(crc32c(std::as_bytes(std::span(fields)))));
}

[[nodiscard]] frame frame_of(frame_kind kind, const std::byte* begin, const std::byte* end) {
    return frame::of(kind, lane_of(kind), {begin, end},
                     {.frame_bytes_max = std::numeric_limits<std::uint32_t>::max()});
}

} // namespace

batch_reference::batch_reference(const batch_head& of, const entries_view& entries) noexcept : head(of) {
    if (!entries.empty()) {
        const entry last = entries[entries.size() - 1];
        type = last.type;
        sizes = pair_of(last.key.size(), last.delta.size());
        key = words_of(last.key);
        delta = words_of(last.delta);
    }
}

bool are_small(const entries_view& entries) noexcept {
    return entries.content_bytes() <= std::max(small_batch_bytes, entries.size() * small_entry_bytes);
}

frame batch_shortener::shorten(const batch_head& head, const entries_view& entries, batch_reference before) {
    const std::size_t content_bytes = entries.content_bytes();
    const bool follows = before.head.last != 0 && head.origin == before.head.origin &&
                         head.first == before.head.last + 1 && head.last == head.first;
    if (!follows || head.group_last > head.last || !are_small(entries)) {
        return {};
    }
    // The head takes less than three words. An entry adds two words, plus one partial word each for its key and delta.
    const std::size_t words_max = 3 + 4 * entries.size() + content_bytes / word_bytes;
    payload_.resize(std::max(payload_.size(), words_max * sparse_word_bytes_max));
    std::byte* out = std::ranges::copy(check_of(head), payload_.data()).out;
    out = write_sparse(out, head.latest.wall_us ^ before.head.latest.wall_us);
    out = write_sparse(out, pair_of(entries.size(), head.latest.logical) |
                                (head.group_last != 0 ? short_atomic_bit : 0));
    for (const entry& each : entries) {
        const std::uint64_t sizes = pair_of(each.key.size(), each.delta.size());
        out = write_sparse(out, each.type ^ std::exchange(before.type, each.type));
        out = write_sparse(out, sizes ^ before.sizes);
        out = write_field(out, each.key, before.key);
        out = write_field(out, each.delta, before.delta);
        if (sizes != before.sizes) {
            clear_unused(before.key, low_half(before.sizes), each.key.size());
            clear_unused(before.delta, high_half(before.sizes), each.delta.size());
            before.sizes = sizes;
        }
    }
    // A lower bound for the size of the ordinary `batch`. A short form within it fits all limits that the batch fits.
    const std::size_t batch_bytes_min = content_bytes + word_bytes * (entries.size() + 8);
    return out <= payload_.data() + std::min(batch_bytes_min, payload_.size())
               ? frame_of(frame_kind::short_batch, payload_.data(), out)
               : frame();
}

frame batch_expander::expand(std::span<const std::byte> payload, batch_reference& previous) {
    if (previous.head.last == 0) {
        detail::refuse("short_batch", "an earlier `batch` on this connection", "none");
    }
    batch_reference before = previous;
    sparse_reader in("short_batch", payload);
    batch_head head{
        .origin = before.head.origin, .first = before.head.last + 1, .last = before.head.last + 1};
    if (!std::ranges::equal(in.read_bytes(sizeof(check_bytes)), check_of(head))) {
        detail::refuse(
            "short_batch.check",
            fmt::format("the successor of batch {} of node {}", before.head.last, head.origin.node),
            "another batch");
    }
    head.latest.wall_us = before.head.latest.wall_us ^ in.read_word();
    const std::uint64_t count_and_logical = in.read_word();
    head.latest.logical = high_half(count_and_logical);
    const std::uint32_t count = low_half(count_and_logical) & ~short_atomic_bit;
    head.group_last = (count_and_logical & short_atomic_bit) != 0 ? head.last : 0;
    detail::require_at_most("short_batch.entries", bounds_.entries_max, count);
    types_.clear();
    type_ends_.clear();
    key_ends_.clear();
    delta_ends_.clear();
    std::size_t key_end = 0;
    std::size_t delta_end = 0;
    for (std::uint32_t index = 0; index < count; ++index) {
        before.type ^= in.read_word();
        if (types_.empty() || types_.back() != before.type) {
            types_.push_back(before.type);
            type_ends_.push_back(index);
        }
        ++type_ends_.back();
        const std::uint64_t sizes = before.sizes ^ in.read_word();
        detail::require_at_most("short_batch.entries in bytes", bounds_.frame_bytes_max,
                                std::uint64_t{key_end} + delta_end + low_half(sizes) + high_half(sizes));
        read_field(in, low_half(sizes), before.key, keys_, key_end);
        read_field(in, high_half(sizes), before.delta, deltas_, delta_end);
        key_end += low_half(sizes);
        delta_end += high_half(sizes);
        key_ends_.push_back(static_cast<std::uint32_t>(key_end));
        delta_ends_.push_back(static_cast<std::uint32_t>(delta_end));
        if (sizes != before.sizes) {
            clear_unused(before.key, low_half(before.sizes), low_half(sizes));
            clear_unused(before.delta, high_half(before.sizes), high_half(sizes));
            before.sizes = sizes;
        }
    }
    in.require_end();
    const entry_columns columns{types_,      type_ends_,
                                key_ends_,   std::span(keys_).first(key_end),
                                delta_ends_, std::span(deltas_).first(delta_end)};
    frame restored = detail::encode_batch(head, columns, bounds_);
    previous = count != 0 ? before : batch_reference();
    previous.head = head;
    return restored;
}

frame shorten(const ack& message, const identity& sender, const identity& receiver) {
    if (message.peers.size() != 1 || message.phase != node_phase::open || message.asks != 0 ||
        message.answers != 0 || message.tells_more || message.empty_hops != 0) {
        return {};
    }
    const peer_ack& row = message.peers.front();
    if (row.about != sender || row.tells_neighbours || row.joined_us != 0 || row.stable_us != 0) {
        return {};
    }
    std::uint64_t of_receiver = 0;
    std::uint64_t of_sender = 0;
    for (const vector_entry& each : row.has) {
        if (each.origin != sender && each.origin != receiver) {
            return {};
        }
        (each.origin == sender ? of_sender : of_receiver) = each.number;
    }
    std::array<std::byte, 4 * sparse_word_bytes_max> payload{};
    std::byte* out = payload.data();
    for (const std::uint64_t each :
         {of_receiver, of_sender, message.latest.wall_us, std::uint64_t{message.latest.logical}}) {
        out = write_sparse(out, each);
    }
    return frame_of(frame_kind::short_ack, payload.data(), out);
}

ack expand_ack(std::span<const std::byte> payload, const identity& sender, const identity& receiver) {
    sparse_reader in("short_ack", payload);
    ack message;
    peer_ack& row = message.peers.emplace_back();
    row.about = sender;
    for (const identity& origin : {receiver, sender}) {
        if (const std::uint64_t number = in.read_word(); number != 0) {
            row.has.push_back({origin, number});
        }
    }
    std::ranges::sort(row.has, {}, &vector_entry::origin);
    message.latest.wall_us = in.read_word();
    const std::uint64_t logical = in.read_word();
    if (high_half(logical) != 0) {
        detail::refuse("short_ack.latest_logical", "a number of 32 bits", logical);
    }
    message.latest.logical = low_half(logical);
    in.require_end();
    return message;
}

} // namespace phoenix::codec
