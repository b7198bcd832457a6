#include <phoenix/net/tls/context.hpp>

#include "kernel/require_option.hpp"

#include <fmt/format.h>

namespace phoenix::net {

void tls_options::validate() const {
    using namespace std::chrono_literals;
    constexpr std::string_view owner = "tls_options";
    if (handshake_timeout < 1ms || handshake_timeout > 1h) {
        detail::refuse_option(owner, "handshake_timeout", fmt::format("{} ms", handshake_timeout.count()),
                              "1 ms to 1 h");
    }
    detail::require_option_in_range(owner, "records_per_key", records_per_key, 32, std::uint64_t{1} << 24);
    detail::require_option_in_range(owner, "protocols.size()", protocols.size(), 0, 64);
    for (const std::string& each : protocols) {
        detail::require_option_in_range(owner, "protocols[].size()", each.size(), 1, 255);
    }
}

} // namespace phoenix::net
