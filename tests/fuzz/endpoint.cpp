// Checks that endpoint::parse() agrees with try_parse() and never crashes. An accepted endpoint must survive the
// conversions to text and back, and to the native address and back.
#include <phoenix/net/endpoint.hpp>

#include <phoenix/config.hpp>
#include <phoenix/net/error.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <system_error>

using phoenix::net::endpoint;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    const std::string_view text(reinterpret_cast<const char*>(data), size);
    const auto taken = endpoint::try_parse(text);
    try {
        const endpoint parsed = endpoint::parse(text);
        PHOENIX_ASSERT(taken.has_value() && parsed == *taken, "parse and try_parse must agree");
    } catch (const std::system_error& e) {
        PHOENIX_ASSERT(!taken.has_value(), "parse and try_parse must agree");
        PHOENIX_ASSERT(e.code() == phoenix::net::errc::invalid_endpoint,
                       "parse must throw errc::invalid_endpoint");
    }
    if (!taken) {
        return 0;
    }
    const std::string written = taken->to_string();
    const endpoint again = endpoint::parse(written);
    PHOENIX_ASSERT(again == *taken && (again <=> *taken) == 0, "parse must return an equal endpoint");
    PHOENIX_ASSERT(again.hash() == taken->hash(), "equal endpoints must hash equal");
    PHOENIX_ASSERT(again.to_string() == written, "equal endpoints must have the same text");
    PHOENIX_ASSERT(endpoint::from_native(taken->data(), taken->size()) == *taken,
                   "from_native must return an equal endpoint");
    return 0;
}
