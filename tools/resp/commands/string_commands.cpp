#include <resp/commands/string_commands.hpp>

#include <algorithm>
#include <bit>
#include <cstring>
#include <limits>

namespace resp {

namespace {

/// The string of the key `c[1]`; empty if the key does not exist.
class key_text {
public:
    explicit key_text(const call& c) {
        if (const redis_value* const found = c.find(c[1], redis_value::type::string)) {
            text_ = found->string().text(room_);
            if (const crdt::shared_bytes* const large = found->string().shared()) {
                held_ = *large;
            }
        }
    }

    key_text(const key_text&) = delete;
    key_text& operator=(const key_text&) = delete;

    /// Stays valid during a pause only if is_held().
    [[nodiscard]] std::string_view view() const noexcept { return text_; }

    [[nodiscard]] bool is_held() const noexcept { return static_cast<bool>(held_); }

private:
    scalar::digits room_{};
    crdt::shared_bytes held_;
    std::string_view text_;
};

/// A half-open range of bytes or bits.
struct string_range {
    std::size_t begin = 0;
    std::size_t end = 0;
};

/// Converts inclusive positions as Redis does. Negative ones count from the end.
[[nodiscard]] string_range clamp_range(std::int64_t first, std::int64_t last, std::size_t size) {
    const auto from_start = [size](std::int64_t at) {
        return static_cast<std::size_t>(
            at >= 0 ? at : std::max<std::int64_t>(at + static_cast<std::int64_t>(size), 0));
    };
    const string_range range{from_start(first), std::min(from_start(last) + 1, size)};
    return (first < 0 && first > last) || range.begin >= range.end ? string_range() : range;
}

[[nodiscard]] int bit_at(std::string_view text, std::size_t position) noexcept {
    return (static_cast<unsigned char>(text[position / 8]) >> (7 - position % 8)) & 1;
}

[[nodiscard]] std::int64_t count_bits(std::string_view text, std::size_t next, std::size_t end) noexcept {
    std::int64_t count = 0;
    while (next < end) {
        if (next % 8 == 0 && end - next >= 64) {
            std::uint64_t word = 0;
            std::memcpy(&word, text.data() + next / 8, sizeof(word));
            count += std::popcount(word);
            next += 64;
        } else {
            count += bit_at(text, next++);
        }
    }
    return count;
}

/// `unit` is the number of bits for which a position stands.
steps reply_bit_count(call c, std::int64_t first, std::int64_t last, std::size_t unit) {
    constexpr std::size_t bits_a_step = 8 * crdt::large_value_bytes;
    const key_text text(c);
    const auto permit = c.permit_to_pause();
    const string_range range = clamp_range(first, last, text.view().size() * 8 / unit);
    std::size_t next = range.begin * unit;
    for (; permit && text.is_held() && range.end * unit - next > bits_a_step; next += bits_a_step) {
        c.found += count_bits(text.view(), next, next + bits_a_step);
        co_await steps::pause();
    }
    c.reply.integer(c.found + count_bits(text.view(), next, range.end * unit));
}

steps reply_range(call c, std::int64_t first, std::int64_t last) {
    const key_text text(c);
    const string_range range = clamp_range(first, last, text.view().size());
    const std::string_view part = text.view().substr(range.begin, range.end - range.begin);
    if (!text.is_held() || part.size() < crdt::large_value_bytes) {
        c.reply.bulk(part);
        co_return;
    }
    // A reply that shared the value would pin more memory than the client's backlog accounts for.
    const auto permit = c.permit_to_pause();
    crdt::buffer_builder copy(part.size(), nullptr);
    while (copy.missing() > 0) {
        copy.append(std::as_bytes(std::span(part.substr(copy.bytes().size(), crdt::large_value_bytes))));
        if (permit) {
            co_await steps::pause();
        }
    }
    c.reply.bulk(copy.finish());
}

} // namespace

void run_bitcount(call& c) {
    if (c.count() > 5) {
        refuse_syntax();
    }
    const std::int64_t first = c.count() > 2 ? integer_argument(c[2]) : 0;
    const bool counts_bytes = c.count() < 5 || c.is(4, "BYTE");
    if (!counts_bytes && !c.is(4, "BIT")) {
        refuse_syntax();
    }
    const std::int64_t last = c.count() > 3 ? integer_argument(c[3]) : -1;
    c.begin(reply_bit_count(c, first, last, counts_bytes ? 8 : 1));
}

void run_getbit(call& c) {
    const auto position = static_cast<std::size_t>(parse_integer(c[2]).value_or(-1));
    if (position > std::numeric_limits<std::uint32_t>::max()) {
        refuse("ERR bit offset is not an integer or out of range");
    }
    const key_text text(c);
    c.reply.integer(position / 8 < text.view().size() ? bit_at(text.view(), position) : 0);
}

void run_getrange(call& c) {
    c.begin(reply_range(c, integer_argument(c[2]), integer_argument(c[3])));
}

} // namespace resp
