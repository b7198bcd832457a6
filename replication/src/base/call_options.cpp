#include <phoenix/replication/call_options.hpp>

#include <phoenix/replication/error.hpp>

#include <string>

namespace phoenix::replication::detail {

net::nanoseconds only_timeout(const call_options& options, std::string_view call) {
    if (options.level || options.token != nullptr) {
        throw_error(errc::invalid_options,
                    std::string(call) + ": expected only a timeout, found a level or a token");
    }
    return options.timeout;
}

consistency_level required_level(const call_options& options, std::string_view call) {
    if (!options.level) {
        throw_error(errc::invalid_options, std::string(call) + ": expected a level, found none");
    }
    return *options.level;
}

void expect_no_token(const call_options& options, std::string_view call) {
    if (options.token != nullptr) {
        throw_error(errc::invalid_options,
                    std::string(call) + ": expected no token, which only keyspaces and fields take. For "
                                        "ordinary objects, use node::reach() and node::token()");
    }
}

} // namespace phoenix::replication::detail
