// The rules of W3C Trace Context, Level 2, for the values of `traceparent` and `tracestate`.
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/telemetry.hpp>

#include <boost/test/unit_test.hpp>

#include <string>
#include <system_error>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(trace_context_test)

namespace {

const std::string trace = "4bf92f3577b34da6a3ce929d0e0e4736";
const std::string parent = "00f067aa0ba902b7";
const std::string ids = "-" + trace + "-" + parent + "-";
const std::string valid = "00" + ids + "01";

std::string formatted(const std::string& traceparent) {
    const auto context = trace_context::parse(traceparent);
    return context ? context->traceparent() : "invalid";
}

std::string state_of(const std::string& tracestate) {
    const auto context = trace_context::parse(valid, tracestate);
    return context ? context->tracestate() : "the state has invalidated the context";
}

/// Returns "k0=v,k1=v,...".
std::string members(std::size_t count, const std::string& value = "v") {
    std::string all;
    for (std::size_t at = 0; at < count; ++at) {
        all += (at == 0 ? "k" : ",k") + std::to_string(at) + "=" + value;
    }
    return all;
}

} // namespace

BOOST_AUTO_TEST_CASE(a_traceparent_is_read_and_written_with_its_leading_zeros) {
    const trace_context context({std::byte{0x4b}}, {std::byte{0}, std::byte{0x0f}});
    const std::string text = "00-4b000000000000000000000000000000-000f000000000000-01";
    BOOST_TEST(context.traceparent() == text);
    BOOST_TEST((trace_context::parse(text) == context));
    BOOST_TEST(formatted(valid) == valid);
    BOOST_TEST(formatted(" \t" + valid + "\t ") == valid);
}

BOOST_AUTO_TEST_CASE(a_traceparent_with_any_wrong_missing_or_extra_character_is_invalid) {
    for (std::size_t at = 0; at < valid.size(); ++at) {
        BOOST_TEST_CONTEXT("position " << at) {
            for (const char wrong : {'A', 'g', '.', '+', ' ', '\0', '\xff'}) {
                BOOST_TEST(formatted(std::string(valid).replace(at, 1, 1, wrong)) == "invalid");
            }
            BOOST_TEST(formatted(valid.substr(0, at)) == "invalid");
            BOOST_TEST(formatted(std::string(valid).erase(at, 1)) == "invalid");
            BOOST_TEST(formatted(std::string(valid).insert(at, "1")) == "invalid");
        }
    }
    for (const char* const suffix : {"-", "-00", ".", "\n", "0"}) {
        BOOST_TEST(formatted(valid + suffix) == "invalid");
    }
    // HTTP servers join repeated headers in this way.
    BOOST_TEST(formatted(valid + "," + valid) == "invalid");
}

BOOST_AUTO_TEST_CASE(ids_of_all_zeros_are_invalid) {
    BOOST_TEST(formatted("00-" + std::string(32, '0') + "-" + parent + "-01") == "invalid");
    BOOST_TEST(formatted("00-" + trace + "-" + std::string(16, '0') + "-01") == "invalid");
    BOOST_CHECK_EXCEPTION(trace_context({std::byte{1}}, {}), std::system_error, [](const auto& e) {
        return std::string(e.what()).find("expected a parent id other than zero") != std::string::npos;
    });
}

BOOST_AUTO_TEST_CASE(later_versions_are_read_as_version_0) {
    BOOST_TEST(formatted("01" + ids + "01") == valid);
    BOOST_TEST(formatted("fe" + ids + "01-more-FIELDS") == valid);
    BOOST_TEST(formatted("cc" + ids + "01.more") == "invalid");
    BOOST_TEST(formatted("cc" + ids + "1") == "invalid");
    BOOST_TEST(formatted("ff" + ids + "01") == "invalid");
}

BOOST_AUTO_TEST_CASE(flags_are_single_bits_and_unknown_ones_are_cleared) {
    BOOST_TEST(formatted("00" + ids + "00") == "00" + ids + "00");
    BOOST_TEST(formatted("00" + ids + "02") == "00" + ids + "02");
    BOOST_TEST(formatted("00" + ids + "09") == "00" + ids + "01");
    BOOST_TEST(formatted("00" + ids + "ff") == "00" + ids + "03");
    BOOST_TEST(trace_context({std::byte{1}}, {std::byte{1}}, 3).is_sampled());
    BOOST_TEST(!trace_context({std::byte{1}}, {std::byte{1}}, 2).is_sampled());
}

BOOST_AUTO_TEST_CASE(a_state_keeps_its_order_and_loses_whitespace_empty_members_and_repeated_keys) {
    BOOST_TEST(state_of("rojo=1,congo=2") == "rojo=1,congo=2");
    BOOST_TEST(state_of(" rojo=1 \t,, \t,\tcongo=2 ,") == "rojo=1,congo=2");
    BOOST_TEST(state_of("rojo= a b ") == "rojo= a b");
    BOOST_TEST(state_of("rojo=1,ro=2,rojo=3") == "rojo=1,ro=2");
    BOOST_TEST(state_of(" , ").empty());
}

BOOST_AUTO_TEST_CASE(a_state_may_use_all_allowed_characters_up_to_the_limits) {
    std::string value;
    for (char each = ' '; each <= '~'; ++each) {
        value.append(each == ',' || each == '=' ? 0 : 1, each);
    }
    for (const std::string& each : {"0az9_-*/@tenant@=" + value, std::string(256, 'k') + "=1",
                                    "k=" + std::string(256, 'v'), members(32)}) {
        BOOST_TEST(state_of(each) == each);
    }
}

BOOST_AUTO_TEST_CASE(an_invalid_state_is_dropped_and_the_traceparent_is_kept) {
    for (const char* const each : {"a", "a=", "=1", "a =1", "A=1", "a.b=1", "@a=1", "_a=1", "a=1=2", "a=1\t2",
                                   "a=1\r\nhost: x", "a=\x7f", "a=\xc3\xa4"}) {
        BOOST_TEST(state_of(std::string("good=1,") + each).empty(), each);
    }
    BOOST_TEST(state_of(std::string(257, 'k') + "=1").empty());
    BOOST_TEST(state_of("k=" + std::string(257, 'v')).empty());
    BOOST_TEST(state_of(members(33)).empty());
}

BOOST_AUTO_TEST_CASE(a_long_state_loses_its_long_members_first_and_then_its_last_ones) {
    const std::string fitting = "a=" + std::string(254, 'v') + ",b=" + std::string(253, 'v');
    BOOST_TEST_REQUIRE(fitting.size() == 512U);
    BOOST_TEST(state_of(fitting) == fitting);
    BOOST_TEST(state_of(fitting + "v") == fitting.substr(0, 256));
    BOOST_TEST(state_of(fitting + ",c=1") == fitting.substr(0, 256) + ",c=1");
    const std::string value(125, 'v'); // members of 128 bytes
    BOOST_TEST(state_of("long=" + value + "," + members(5, value)) == members(3, value));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
