#pragma once

#include <phoenix/codec/error.hpp>

#include <boost/test/unit_test.hpp>

#include <string>
#include <system_error>

namespace phoenix::codec::testing {

/// Returns the message of the error that `call` throws. Fails the test if `call` throws none, or one with another code.
template <class Call>
[[nodiscard]] std::string refusal(errc expected, Call&& call) {
    try {
        call();
    } catch (const std::system_error& e) {
        BOOST_TEST((e.code() == expected), e.what());
        return e.what();
    }
    BOOST_TEST(false, "expected a refusal: " << make_error_code(expected).message());
    return {};
}

[[nodiscard]] inline bool says(const std::string& text, const std::string& part) {
    return text.contains(part);
}

} // namespace phoenix::codec::testing
