// Replicas hold the same bytes in each floating-point mode of their threads.
#include <phoenix/crdt/conflict/semantic.hpp>
#include <phoenix/crdt/detail/float_mode.hpp>
#include <phoenix/crdt/diff.hpp>
#include <phoenix/crdt/extreme_register.hpp>
#include <phoenix/crdt/grow_set.hpp>
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/crdt/memberwise.hpp>
#include <phoenix/crdt/or_set.hpp>

#include "conflict/exact_sum.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <limits>
#include <set>
#include <unordered_set>
#include <vector>

namespace phoenix::crdt {
BOOST_AUTO_TEST_SUITE(float_mode_test)

namespace {

constexpr replica_id writer{.node = 1, .incarnation = 1};

/// Subnormal numbers of both signs, and zero, in no order.
std::vector<double> tiny_numbers() {
    std::vector<double> all{0.0};
    for (std::uint64_t index = 1; index < 40; ++index) {
        all.push_back(std::bit_cast<double>(index * 7 % 40 | index << 63));
    }
    return all;
}

/// Runs `write` in the standard mode, and while subnormal numbers are flushed and results are rounded towards zero.
void expect_same_bytes(void (*write)(byte_writer&)) {
    byte_writer standard;
    write(standard);
    byte_writer other;
    {
        const detail::float_mode_scope scope(detail::float_mode_bits);
        const std::uint64_t mode = detail::float_control() & detail::float_mode_bits;
        write(other);
        BOOST_TEST((detail::float_control() & detail::float_mode_bits) == mode);
    }
    BOOST_TEST(std::ranges::equal(standard.bytes(), other.bytes()));
}

template <class Set>
void write_tiny_set(byte_writer& out) {
    Set set;
    for (const double each : tiny_numbers()) {
        (void)set.add(writer, each);
        write_value(out, set.size());
    }
    write_value(out, decode<Set>(encode(set)));
    write_value(out, detail::diff_sets(Set(), set).added);
}

struct reading {
    static constexpr bool is_memberwise = true;
    double level = 0;

    friend auto operator<=>(const reading&, const reading&) = default;
};

} // namespace

BOOST_AUTO_TEST_CASE(a_tiny_number_is_written_and_read) {
    expect_same_bytes([](byte_writer& out) {
        write_value(out, decode<std::vector<double>>(encode(tiny_numbers())));
        write_value(out, decode<float>(encode(std::numeric_limits<float>::denorm_min())));
    });
}

BOOST_AUTO_TEST_CASE(tiny_keys_stay_apart_and_in_order) {
    expect_same_bytes(write_tiny_set<or_set<double>>);
    expect_same_bytes(write_tiny_set<grow_set<double>>);
    expect_same_bytes([](byte_writer& out) {
        lww_map<double, int> map;
        for (const double each : tiny_numbers()) {
            const lww_map<double, int> before = map;
            (void)map.put(writer, each, 1, {1, 0});
            write_value(out, map.delta_since(before.digest()));
        }
    });
}

BOOST_AUTO_TEST_CASE(standard_containers_keep_their_tiny_keys) {
    const std::vector<double> all = tiny_numbers();
    static const auto bytes = encode(std::set<double>(all.begin(), all.end()));
    expect_same_bytes([](byte_writer& out) {
        write_value(out, decode<std::set<double>>(bytes));
        write_value(out, decode<std::unordered_set<double>>(bytes));
    });
}

BOOST_AUTO_TEST_CASE(registers_tell_tiny_numbers_apart) {
    expect_same_bytes([](byte_writer& out) {
        max_register<double> highest;
        min_register<reading> lowest;
        lww_register<double> tied;
        for (const double each : tiny_numbers()) {
            write_value(out, highest.set(writer, each));
            write_value(out, lowest.set(writer, {each}));
            write_value(out, value_diff<reading>{{}, {each}}.empty());
            write_value(out, kept(reading{each}) == kept(reading{}));
            tied.join(lww_register<double>().set(writer, each, {1, 0}));
            write_value(out, tied);
        }
    });
}

BOOST_AUTO_TEST_CASE(sums_and_histograms_are_rounded_alike) {
    expect_same_bytes([](byte_writer& out) {
        using conflict::detail::exact_sum;
        write_value(out, exact_sum(1e-310).to_real());
        write_value(out, exact_sum(1.0).minus(exact_sum(1e-30)).to_real());
        write_value(out, conflict::value(tiny_numbers()[2]) < conflict::value(tiny_numbers()[4]));
        const std::array<conflict::metric_histogram, 2> histograms{
            {{{0, 1e-310, 10}, {0, 5, std::uint64_t{1} << 60, 0}}, {{2e-310, 1}, {0, 7, 0}}}};
        write_value(out, conflict::merged(histograms));
    });
}

BOOST_AUTO_TEST_CASE(nan_is_refused_inside_an_ordered_value) {
    min_register<reading> lowest;
    BOOST_CHECK_THROW((void)lowest.set(writer, {std::numeric_limits<double>::quiet_NaN()}),
                      std::system_error);
}

BOOST_AUTO_TEST_SUITE_END()
} // namespace phoenix::crdt
