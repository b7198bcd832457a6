#include <bench/report/text.hpp>

#include <boost/test/unit_test.hpp>

using namespace phoenix;
using namespace phoenix::bench;

BOOST_AUTO_TEST_SUITE(text_test)

BOOST_AUTO_TEST_CASE(whole_numbers_have_separators) {
    BOOST_TEST(count(0) == "0");
    BOOST_TEST(count(999) == "999");
    BOOST_TEST(count(1000) == "1,000");
    BOOST_TEST(count(1'234'567) == "1,234,567");
    BOOST_TEST(plural(1, "run") == "1 run");
    BOOST_TEST(plural(1000, "run") == "1,000 runs");
}

BOOST_AUTO_TEST_CASE(numbers_have_three_significant_digits_or_more) {
    BOOST_TEST(short_number(0) == "0");
    BOOST_TEST(short_number(0.001234) == "0.00123");
    BOOST_TEST(short_number(1) == "1.00");
    BOOST_TEST(short_number(23.456) == "23.5");
    BOOST_TEST(short_number(99.96) == "100");
    BOOST_TEST(short_number(41'203.4) == "41,203");
    BOOST_TEST(short_number(-2.5) == "-2.50");
}

BOOST_AUTO_TEST_CASE(a_unit_changes_when_the_rounded_number_reaches_a_thousand) {
    BOOST_TEST(short_time(23.5e-6) == "23.5 us");
    BOOST_TEST(short_time(999.4e-6) == "999 us");
    BOOST_TEST(short_time(999.6e-6) == "1.00 ms");
    BOOST_TEST(short_time(3600) == "3,600 s");
    BOOST_TEST(short_bytes(64) == "64.0 B");
    BOOST_TEST(short_bytes(131'072) == "131 kB");
    BOOST_TEST(short_bits(941e6) == "941 Mbit/s");
    BOOST_TEST(short_bits(12e12) == "12,000 Gbit/s");
}

BOOST_AUTO_TEST_SUITE_END()
