// The checks of TLS credentials that need no handshake.
#include <phoenix/net/tls/context.hpp>

#include "test_authority.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <string>
#include <string_view>
#include <system_error>

BOOST_AUTO_TEST_SUITE(tls_credentials_test)

namespace {

using namespace phoenix::net;
using namespace std::chrono_literals;
using testing::test_authority;

constexpr wall_time now(1'600'000'000s);

void expect_words(const std::string& text, std::string_view words) {
    BOOST_TEST(text.contains(words), "expected \"" << words << "\" in: " << text);
}

[[nodiscard]] std::string refusal_of(const tls_credentials& credentials, const tls_options& options = {}) {
    try {
        const tls_context made(credentials, options);
    } catch (const std::system_error& e) {
        return e.what();
    }
    return "accepted";
}

/// Returns the defect that verify_credentials() reports.
[[nodiscard]] std::string verdict(const tls_credentials& renewed, const tls_credentials& present = {}) {
    try {
        verify_credentials(renewed, now, present);
    } catch (const std::system_error& e) {
        const std::string whole = e.what();
        return whole.substr(0, whole.rfind(": ")).substr(whole.find("but ") + 4);
    }
    return "accepted";
}

} // namespace

BOOST_AUTO_TEST_CASE(unusable_credentials_and_options_are_refused_with_the_part_that_is_wrong) {
    const test_authority root("root", now);
    const tls_identity one = root.issue({"DNS:one.test"});
    const tls_identity other = root.issue({"DNS:other.test"});
    std::string damaged = root.certificate();
    damaged.erase(40, 65);
    expect_words(refusal_of({{{one.certificates, other.key}}}),
                 "key that belongs to the certificate of CN=leaf");
    expect_words(refusal_of({{{one.key, one.certificates}}}), "this side's certificates in the PEM format");
    expect_words(refusal_of({{{one.certificates, ""}}}), "a private key in the PEM format");
    expect_words(refusal_of({.authorities = "/etc/authority.crt"}), "the authorities' certificates");
    expect_words(refusal_of({.authorities = root.certificate() + damaged}), "the authorities' certificates");
    expect_words(refusal_of({.revocations = root.certificate()}), "revocation lists");
    expect_words(refusal_of({.revocations = root.revoke({}) + '\0'}), "found binary data");
    expect_words(refusal_of({.revocations = root.revoke({}, {.is_delta = true})}), "found a delta list");
    expect_words(refusal_of({.revocations = root.revoke({}, {.scope = "indirectCRL:TRUE"})}),
                 "an indirect list");
    expect_words(refusal_of({}, {.protocols = {""}}), "tls_options.protocols");
    expect_words(refusal_of({}, {.handshake_timeout = 0s}), "tls_options.handshake_timeout");
    BOOST_TEST(refusal_of({{{one.certificates + one.key, one.certificates + one.key}}}) == "accepted");
}

BOOST_AUTO_TEST_CASE(an_object_whose_markers_are_misplaced_is_refused_unless_it_is_commented_out) {
    const test_authority root("root", now);
    const test_authority other("other", now);
    const std::string first = root.revoke({});
    const std::string second = other.revoke({});
    expect_words(refusal_of({.revocations = first + ' ' + second}), "found 4 markers, of which only 2");
    expect_words(refusal_of({.revocations = first + second.substr(second.find('\n'))}), "found 3 markers");
    expect_words(refusal_of({.authorities = root.certificate() + ' ' + other.certificate()}), "markers");
    const std::string commented = "#-----BEGIN CERTIFICATE-----\n#AAAA\n#-----END CERTIFICATE-----\n";
    BOOST_TEST(refusal_of({.authorities = commented + root.certificate() + first}) == "accepted");
}

BOOST_AUTO_TEST_CASE(two_lists_of_which_neither_is_the_newer_one_are_refused) {
    const test_authority root("root", now);
    const std::string empty = root.revoke({});
    const std::string revoked = root.issue({"DNS:a.test"}).certificates;
    expect_words(refusal_of({.revocations = empty + root.revoke({revoked})}),
                 "two revocation lists of \"CN=root\" with the same time");
    for (const std::string& second :
         {empty, root.revoke({revoked}, {.from = -1s}), root.revoke({revoked}, {.scope = "onlyuser:TRUE"}),
          test_authority("root", now).revoke({})}) {
        BOOST_TEST(refusal_of({.revocations = empty + second}) == "accepted");
    }
}

BOOST_AUTO_TEST_CASE(credentials_that_are_out_of_date_are_refused_unless_the_present_ones_are_too) {
    const test_authority root("root", now);
    const tls_identity lasting = root.issue({.names = "DNS:a.test", .until = 24h * 365 * 7000});
    const tls_identity expired = root.issue({.names = "DNS:a.test", .until = -1s});
    const std::string stale = root.revoke({}, {.until = -1s});
    const std::string early = root.revoke({}, {.from = 60s});
    BOOST_TEST(verdict({{lasting, expired}}) == "the certificate \"CN=leaf\" has expired");
    BOOST_TEST(verdict({{lasting}, "", stale}) == "the revocation list of \"CN=root\" has expired");
    BOOST_TEST(verdict({{lasting}, "", early}) == "the revocation list of \"CN=root\" is not valid yet");
    BOOST_TEST(verdict({{lasting}, "", stale + root.revoke({}, {.from = -1s}) + early}) == "accepted");
    BOOST_TEST(verdict({{lasting}, "", stale}, {{expired}, "", stale}) == "accepted");
}

BOOST_AUTO_TEST_CASE(each_certificate_of_a_chain_must_be_in_date_but_only_one_authority) {
    const test_authority root("root", now);
    const test_authority former("former", now - 2000h);
    const test_authority future("future", now + 2h);
    const test_authority branch("branch", now - 2000h, &root);
    BOOST_TEST(verdict({{branch.issue({.names = "DNS:a.test", .until = 3000h})}}) ==
               "the certificate \"CN=branch\" has expired");
    BOOST_TEST(verdict({.authorities = former.certificate()}) == "the authority \"CN=former\" has expired");
    BOOST_TEST(verdict({.authorities = future.certificate()}) ==
               "the authority \"CN=future\" is not valid yet");
    BOOST_TEST(verdict({.authorities = former.certificate() + root.certificate() + future.certificate()}) ==
               "accepted");
}

BOOST_AUTO_TEST_CASE(each_key_and_each_scope_of_an_issuer_needs_a_list_of_its_own) {
    const test_authority root("root", now);
    const test_authority namesake("root", now);
    const std::string both = root.certificate() + namesake.certificate();
    const std::string unsigned_list = "no revocation list of \"CN=root\" has the signature of that authority";
    const std::string stale_list = "the revocation list of \"CN=root\" has expired";
    BOOST_TEST(verdict({{}, root.certificate(), namesake.revoke({})}) == unsigned_list);
    BOOST_TEST(verdict({{}, both, namesake.revoke({})}) == unsigned_list);
    BOOST_TEST(verdict({{}, both, root.revoke({}, {.until = -1s}) + namesake.revoke({})}) == stale_list);
    BOOST_TEST(verdict({{}, both, root.revoke({}) + namesake.revoke({})}) == "accepted");
    BOOST_TEST(verdict({{}, root.certificate(), root.revoke({}) + namesake.revoke({})}) == "accepted");

    const std::string for_leaves = root.revoke({}, {.until = -1s, .scope = "onlyuser:TRUE"});
    BOOST_TEST(verdict({{}, "", for_leaves + root.revoke({}, {.scope = "onlyCA:TRUE"})}) == stale_list);
}

BOOST_AUTO_TEST_SUITE_END()
