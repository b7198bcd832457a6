#include <phoenix/crdt/detail/replica_totals.hpp>

#include <fmt/format.h>

#include <limits>

namespace phoenix::crdt::detail {

namespace {

constexpr auto highest = std::numeric_limits<std::uint64_t>::max();

std::uint64_t zigzag(std::uint64_t difference) noexcept {
    const auto as_signed = static_cast<std::int64_t>(difference);
    return (difference << 1) ^ static_cast<std::uint64_t>(as_signed >> 63);
}

std::uint64_t unzigzag(std::uint64_t raw) noexcept {
    return (raw >> 1) ^ (0 - (raw & 1));
}

} // namespace

void write_replica(byte_writer& out, const replica_id& replica, const replica_id* previous) {
    const replica_id before = previous != nullptr ? replica_renaming::encoded(*previous) : replica_id{};
    const std::uint64_t distance = replica_renaming::encoded(replica).incarnation - before.incarnation;
    out.write_varint(replica.node - before.node);
    if (previous != nullptr && replica.node == before.node) {
        out.write_varint(distance - 1);
    } else {
        // A signed difference, which is small if both nodes started within hours of each other (replica_totals.hpp).
        out.write_varint(zigzag(distance));
    }
}

replica_id read_replica(byte_reader& in, const replica_id* previous) {
    const replica_id before = previous != nullptr ? *previous : replica_id{};
    const std::size_t at = in.position();
    const std::uint64_t gap = in.read_varint();
    const std::uint64_t difference = in.read_varint();
    const bool same_node = previous != nullptr && gap == 0;
    if (gap > highest - before.node || (same_node && difference >= highest - before.incarnation)) {
        byte_reader::fail_at(at, "a replica id above the previous one and within 64 bits");
    }
    return {node_id(before.node + gap),
            before.incarnation + (same_node ? difference + 1 : unzigzag(difference))};
}

std::string replica_text(const replica_id& replica) {
    return fmt::format("{}.{}", replica.node, replica.incarnation);
}

std::uint64_t unsigned_amount(const char* call, std::int64_t amount) {
    if (amount < 0) {
        throw_error(errc::negative_amount,
                    fmt::format("{}: expected an amount of 0 or more, found {}", call, amount));
    }
    return static_cast<std::uint64_t>(amount);
}

std::uint64_t raised_total(const char* call, std::uint64_t total, std::uint64_t amount) {
    if (amount > highest - total) {
        throw_error(errc::counter_overflow,
                    fmt::format("{}: expected a total of at most 2^64 - 1, found {} and {} more: count in a "
                                "larger unit, or use a new counter",
                                call, total, amount));
    }
    return total + amount;
}

std::int64_t narrowed(wide_sum value) {
    if (value != saturated(value)) {
        throw_error(
            errc::counter_overflow,
            fmt::format("value: expected a count within 64 bits, found {}: change it back, or count in "
                        "a larger unit",
                        value));
    }
    return static_cast<std::int64_t>(value);
}

void throw_count_overflow() {
    throw_error(errc::counter_overflow,
                "observe: expected a count within 64 bits, found a larger one: change it "
                "back, or count in a larger unit");
}

observed_count<std::int64_t> observed(wide_sum value) noexcept {
    return {value == saturated(value) ? std::optional(static_cast<std::int64_t>(value)) : std::nullopt};
}

std::int64_t saturated(wide_sum value) noexcept {
    using limits = std::numeric_limits<std::int64_t>;
    return value < limits::min()   ? limits::min()
           : value > limits::max() ? limits::max()
                                   : static_cast<std::int64_t>(value);
}

} // namespace phoenix::crdt::detail
