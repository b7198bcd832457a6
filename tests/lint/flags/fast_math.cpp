// Built with -ffast-math, which lets the compiler assume that no number is NaN, and flushes subnormal numbers.
#include <phoenix/crdt/bytes.hpp>

int main() {
    using namespace phoenix::crdt;
    const auto number = [](std::uint64_t bits) {
        const volatile std::uint64_t hidden = bits;
        return std::bit_cast<double>(std::uint64_t{hidden});
    };
    const double nan = number(0xfff8'0000'0000'0001);
    PHOENIX_ASSERT(value_bytes<double>::canonical(nan) == 0x7ff8'0000'0000'0000,
                   "all NaNs are written alike");
    PHOENIX_ASSERT(value_bytes<double>::canonical(number(1ULL << 63)) == 0, "both zeros are written alike");
    PHOENIX_ASSERT(value_bytes<double>::canonical(number(1)) == 1, "a subnormal number keeps its bits");
    PHOENIX_ASSERT(!detail::is_ordered(std::pair(1, std::optional(nan))), "NaN is no key");
    PHOENIX_ASSERT(!detail::same_value(nan, 1.0), "NaN differs from other numbers");
    PHOENIX_ASSERT(detail::key_less<double>()(number(1), number(2)), "subnormal keys are ordered");
}
