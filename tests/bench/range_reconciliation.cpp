#include "range_reconciliation.hpp"

#include <algorithm>
#include <cstring>
#include <iterator>
#include <utility>

#include <xxhash.h>

namespace phoenix::bench {

namespace {

constexpr std::size_t parts = 16;
/// If a range has fewer ids than this, the message lists the ids instead of sending fingerprints.
constexpr std::size_t listed_max = 2 * parts;
constexpr set_id infinity{~std::uint64_t{0}, ~std::uint64_t{0}, ~std::uint64_t{0}, ~std::uint64_t{0}};

enum class mode : std::uint8_t { skip, fingerprint, list };

} // namespace

/// Encodes a message. Each range begins where the previous one ends, so only its upper bound is written. Trailing zero
/// bytes of the bound are omitted.
class range_reconciliation::writer {
public:
    void range(const set_id& end, mode kind) {
        // In the Negentropy protocol, each bound begins with a timestamp. Here they are all equal, so one byte will do.
        put_byte(0);
        std::size_t length = 0;
        std::array<std::byte, sizeof(set_id)> bytes{};
        if (end != infinity) {
            bytes = big_endian(end);
            length = bytes.size();
            while (length > 0 && bytes[length - 1] == std::byte{0}) {
                --length;
            }
        }
        put_byte(static_cast<std::uint8_t>(end == infinity ? 0xff : length));
        out.insert(out.end(), bytes.begin(), bytes.begin() + static_cast<std::ptrdiff_t>(length));
        put_byte(static_cast<std::uint8_t>(kind));
    }

    template <class Value>
    void put(const Value& value) {
        const auto* const bytes = reinterpret_cast<const std::byte*>(&value);
        out.insert(out.end(), bytes, bytes + sizeof value);
    }

    void put_byte(std::uint8_t value) { out.push_back(static_cast<std::byte>(value)); }

    message out;

private:
    static std::array<std::byte, sizeof(set_id)> big_endian(const set_id& id) {
        std::array<std::byte, sizeof(set_id)> bytes{};
        for (std::size_t at = 0; at < bytes.size(); ++at) {
            bytes[at] = static_cast<std::byte>(id[at / 8] >> (56 - 8 * (at % 8)));
        }
        return bytes;
    }
};

class range_reconciliation::reader {
public:
    explicit reader(const message& from) noexcept : rest_(from) {}

    [[nodiscard]] bool is_at_end() const noexcept { return rest_.empty(); }

    std::pair<set_id, mode> range() {
        (void)byte();
        const std::uint8_t length = byte();
        set_id end = length == 0xff ? infinity : set_id{};
        for (std::size_t at = 0; length != 0xff && at < length; ++at) {
            end[at / 8] |= std::uint64_t{byte()} << (56 - 8 * (at % 8));
        }
        return {end, static_cast<mode>(byte())};
    }

    template <class Value>
    Value take() {
        Value value;
        std::memcpy(&value, rest_.data(), sizeof value);
        rest_ = rest_.subspan(sizeof value);
        return value;
    }

    std::uint8_t byte() { return take<std::uint8_t>(); }

private:
    std::span<const std::byte> rest_;
};

range_reconciliation::range_reconciliation(std::vector<set_id> ids) : ids_(std::move(ids)), sums_{set_id{}} {
    std::ranges::sort(ids_);
    sums_.reserve(ids_.size() + 1);
    for (const set_id& each : ids_) {
        set_id next = sums_.back();
        std::ranges::transform(next, each, next.begin(), std::plus<>());
        sums_.push_back(next);
    }
}

std::array<std::uint64_t, 2> range_reconciliation::fingerprint(std::size_t from, std::size_t to) const {
    std::array<std::uint64_t, 5> summary{to - from};
    std::ranges::transform(sums_[to], sums_[from], summary.begin() + 1, std::minus<>());
    const XXH128_hash_t made = XXH3_128bits(summary.data(), sizeof summary);
    return {made.low64, made.high64};
}

std::size_t range_reconciliation::position(const set_id& bound) const noexcept {
    return bound == infinity ? ids_.size()
                             : static_cast<std::size_t>(std::ranges::lower_bound(ids_, bound) - ids_.begin());
}

void range_reconciliation::describe(std::size_t from, std::size_t to, const set_id& end, writer& out) const {
    if (to - from < listed_max) {
        out.range(end, mode::list);
        out.put_byte(static_cast<std::uint8_t>(to - from));
        for (std::size_t at = from; at < to; ++at) {
            out.put(ids_[at]);
        }
        return;
    }
    for (std::size_t part = 1; part <= parts; ++part) {
        const std::size_t begin = from + (to - from) * (part - 1) / parts;
        const std::size_t stop = from + (to - from) * part / parts;
        set_id bound = end;
        if (part < parts) {
            // The shortest prefix that separates the last id of this part from the first id of the next part.
            bound = ids_[stop];
            for (std::size_t byte = 0; byte < sizeof bound; ++byte) {
                set_id shorter{};
                for (std::size_t at = 0; at <= byte; ++at) {
                    shorter[at / 8] |= bound[at / 8] & (std::uint64_t{0xff} << (56 - 8 * (at % 8)));
                }
                if (shorter > ids_[stop - 1]) {
                    bound = shorter;
                    break;
                }
            }
        }
        out.range(bound, mode::fingerprint);
        out.put(fingerprint(begin, stop));
    }
}

range_reconciliation::message range_reconciliation::begin() {
    is_initiator_ = true;
    writer out;
    describe(0, ids_.size(), infinity, out);
    return std::move(out.out);
}

range_reconciliation::message range_reconciliation::answer(const message& received) {
    reader in(received);
    writer out;
    std::size_t from = 0;
    set_id begin{};
    bool has_skipped = false;
    const auto describe_skipped = [&] {
        if (std::exchange(has_skipped, false)) {
            out.range(begin, mode::skip);
        }
    };
    while (!in.is_at_end()) {
        const auto [end, options] = in.range();
        const std::size_t to = position(end);
        if (options == mode::fingerprint &&
            in.take<std::array<std::uint64_t, 2>>() != fingerprint(from, to)) {
            describe_skipped();
            describe(from, to, end, out);
        } else if (options == mode::list) {
            std::vector<set_id> theirs(in.byte());
            std::ranges::generate(theirs, [&] { return in.take<set_id>(); });
            if (is_initiator_) {
                compare(std::span(ids_).subspan(from, to - from), theirs);
                has_skipped = true;
            } else {
                describe_skipped();
                out.range(end, mode::list);
                out.put_byte(static_cast<std::uint8_t>(to - from));
                for (std::size_t at = from; at < to; ++at) {
                    out.put(ids_[at]);
                }
            }
        } else {
            has_skipped = true;
        }
        from = to;
        begin = end;
    }
    return std::move(out.out);
}

void range_reconciliation::compare(std::span<const set_id> ours, std::span<const set_id> theirs) {
    std::ranges::set_difference(ours, theirs, std::back_inserter(additional_));
    std::ranges::set_difference(theirs, ours, std::back_inserter(missing_));
}

} // namespace phoenix::bench
