// Each error code that a user of a node can meet has exactly one kind.
#include <phoenix/codec/error.hpp>
#include <phoenix/crdt/error.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/tls/context.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/result.hpp>

#include <boost/test/unit_test.hpp>

#include <cerrno>
#include <future>
#include <string>
#include <string_view>
#include <utility>

BOOST_AUTO_TEST_SUITE(error_kinds)

namespace {

using namespace phoenix;
using replication::error_kind;

/// Returns the names of all kinds that equal `code`, separated by commas.
std::string kinds_of(std::error_code code) {
    std::string names;
    for (int number = 1; number <= static_cast<int>(error_kind::broken); ++number) {
        if (const std::error_condition kind = error_kind{number}; code == kind) {
            names += (names.empty() ? "" : ",") + kind.message();
        }
    }
    return names;
}

/// Asks the compiler, which spells any other value as a cast. So a new code cannot be forgotten here.
template <auto Code>
bool is_enumerator() {
    return !std::string_view(__PRETTY_FUNCTION__).contains("errc)");
}

void expect_one_kind(std::error_code code) {
    const std::string names = kinds_of(code);
    BOOST_TEST((!names.empty() && !names.contains(',')),
               code << " (" << code.message() << "): expected one kind, found \"" << names << '"');
}

/// Checks `First` and the enumerators that follow it, and returns their number.
template <auto First>
int check_codes_from() {
    return []<int... Offset>(std::integer_sequence<int, Offset...>) {
        const auto check = [](bool exists, int offset) {
            if (exists) {
                expect_one_kind(static_cast<decltype(First)>(static_cast<int>(First) + offset));
            }
            return exists ? 1 : 0;
        };
        return (
            check(is_enumerator<static_cast<decltype(First)>(static_cast<int>(First) + Offset)>(), Offset) +
            ...);
    }(std::make_integer_sequence<int, 100>());
}

} // namespace

BOOST_AUTO_TEST_CASE(each_code_has_one_kind) {
    BOOST_TEST(check_codes_from<replication::errc::invalid_options>() >= 37);
    BOOST_TEST(check_codes_from<net::errc::timed_out>() >= 13);
    BOOST_TEST(check_codes_from<net::tls_errc::invalid_credentials>() >= 18);
    BOOST_TEST(check_codes_from<codec::errc::malformed_frame>() >= 9);
    BOOST_TEST(check_codes_from<crdt::errc::malformed_bytes>() >= 8);
}

BOOST_AUTO_TEST_CASE(an_errno_has_the_same_kind_in_all_categories) {
    for (int number = 1; number < ECANCELED; ++number) {
        expect_one_kind(net::make_error(number));
        BOOST_TEST(kinds_of(net::make_error(number)) == kinds_of({number, std::generic_category()}));
    }
    BOOST_TEST(kinds_of({ECONNREFUSED, std::system_category()}) == "try later");
}

BOOST_AUTO_TEST_CASE(success_cancellation_and_foreign_codes_have_no_kind) {
    BOOST_TEST(kinds_of({}) == "");
    BOOST_TEST(kinds_of(net::errc::canceled) == "");
    BOOST_TEST(kinds_of(net::make_error(ECANCELED)) == "");
    BOOST_TEST(kinds_of(std::future_errc::broken_promise) == "");
}

BOOST_AUTO_TEST_CASE(a_kind_names_the_remedy) {
    BOOST_TEST(to_string(replication::kind_of(replication::errc::busy).value()) == "try later");
    BOOST_TEST(!replication::kind_of(net::errc::canceled).has_value());
    BOOST_TEST(kinds_of(replication::errc::overloaded) == "try later");
    BOOST_TEST(kinds_of(replication::errc::fenced) == "stopped");
    BOOST_TEST(kinds_of(crdt::errc::insufficient_rights) == "conflict");
    BOOST_TEST(kinds_of(net::errc::timed_out) == "outcome unknown");
    BOOST_TEST(kinds_of(net::make_error(ECONNRESET)) == "outcome unknown");
    BOOST_TEST(kinds_of(replication::errc::limit_exceeded) == "bad request");
    BOOST_TEST(kinds_of(net::make_error(EADDRINUSE)) == "misconfigured");
    BOOST_TEST(kinds_of(net::tls_errc::certificate_expired) == "misconfigured");
    BOOST_TEST(kinds_of(codec::errc::bad_checksum) == "broken");
}

BOOST_AUTO_TEST_CASE(an_exception_never_asks_to_repeat_a_write_that_may_have_been_applied) {
    using replication::errc;
    using status = replication::result<>;
    const auto thrown_by = [](const status& failed) {
        try {
            failed.throw_if_failed();
        } catch (const std::system_error& e) {
            return e.code();
        }
        return std::error_code();
    };
    BOOST_TEST(kinds_of(thrown_by(status::rejected(errc::unavailable, "no leader"))) == "try later");
    BOOST_TEST(kinds_of(thrown_by(status::unknown(errc::unavailable, "no leader"))) == "outcome unknown");
    BOOST_TEST(kinds_of(thrown_by(status::unconfirmed(errc::stopping, "no ack"))) == "outcome unknown");
    BOOST_TEST((thrown_by(status::unconfirmed(errc::level_not_met, "no ack")) == errc::level_not_met));
}

BOOST_AUTO_TEST_CASE(or_throw_returns_the_value_of_a_result) {
    using number = replication::result<int>;
    const auto answer = [](number given) -> net::task<number> {
        co_return given;
    };
    net::loop loop;
    BOOST_TEST(loop.run(replication::or_throw(answer(number::ok(7)))) == 7);
    const number refused = replication::result<>::rejected(replication::errc::busy, "busy");
    BOOST_CHECK_THROW((void)loop.run(replication::or_throw(answer(refused))), std::system_error);
}

BOOST_AUTO_TEST_SUITE_END()
