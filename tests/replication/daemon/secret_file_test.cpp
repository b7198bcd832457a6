// Tests the parser of secret files, which must tolerate different line endings, extra spaces and empty lines.
#include <phoenix/replication/detail/secret_file.hpp>

#include "transport/secrets.hpp"

#include <boost/test/unit_test.hpp>

#include <stdexcept>
#include <string>
#include <vector>

namespace phoenix::replication::detail {

BOOST_AUTO_TEST_SUITE(secret_file_test)

namespace {

const std::string one = "the secret of one year";
const std::string other = "the secret of another year";

std::string complaint(const std::string& text) {
    try {
        (void)parse_secrets(text);
    } catch (const std::runtime_error& e) {
        return e.what();
    }
    return "";
}

} // namespace

BOOST_AUTO_TEST_CASE(each_line_is_a_secret) {
    const std::vector<std::string> alone{one};
    const std::vector<std::string> both{one, other};
    BOOST_TEST(parse_secrets(one) == alone);
    BOOST_TEST(parse_secrets(one + "\n") == alone);
    BOOST_TEST(parse_secrets(one + "\n" + other) == both);
    BOOST_TEST(parse_secrets("\n\n" + one + "  \r\n \t\r\n" + other + "\t\n\n") == both);
    BOOST_TEST(parse_secrets("\xef\xbb\xbf" + one + "\n") == alone);
    BOOST_TEST(parse_secrets(one + "\n" + other + "\n" + one + "\n") == both);
}

BOOST_AUTO_TEST_CASE(errors_name_the_line_without_revealing_the_secret) {
    BOOST_TEST(complaint(one + "\n\nshort\n") ==
               "expected a secret of 16 to 4096 bytes on each line, found 5 bytes on line 3");
    BOOST_TEST(complaint(std::string(5000, 'x')).contains("found 5000 bytes on line 1"));
    BOOST_TEST(complaint("").contains("found 0"));
    BOOST_TEST(complaint(" \n\r\n").contains("found 0"));
    std::string many;
    for (int each = 0; each < 17; ++each) {
        many += one + std::to_string(each) + "\n";
    }
    BOOST_TEST(complaint(many).contains("found 17"));
}

BOOST_AUTO_TEST_CASE(a_line_that_anybody_could_guess_is_refused) {
    for (const std::string line :
         {"# the secret of the shop", "#", "  #the-secret-of-the-shop", "// the secret of the shop",
          "; the secret of the shop", "-----BEGIN PRIVATE KEY-----", "---- BEGIN SSH2 PUBLIC KEY ----"}) {
        BOOST_TEST(complaint(one + "\r\n" + line + "\r\n").contains("the armour of a key on line 2"), line);
    }
    BOOST_TEST(complaint("\xef\xbb\xbf# the secret of the shop\n" + one).contains("on line 1"));
    BOOST_TEST(complaint("//dGhlIHNlY3JldCBvZiBvbmUgeWVhcg==") == "");
    BOOST_TEST(complaint("\xff\xfe" + one).contains("found UTF-16"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::detail
