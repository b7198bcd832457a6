#include <phoenix/net/detail/look_up.hpp>

#include <phoenix/net/error.hpp>

#include <fmt/format.h>

#include <cerrno>
#include <string>
#include <system_error>

#include <netdb.h>

namespace phoenix::net::detail {

namespace {

std::error_code resolve_error(int result) noexcept {
    switch (result) {
    case EAI_NONAME:
    case EAI_NODATA:
    case EAI_ADDRFAMILY:
        return errc::host_not_found;
    case EAI_AGAIN:
    case EAI_SYSTEM:
        return errc::resolve_try_again;
    case EAI_MEMORY:
        return make_error(ENOMEM);
    case -EMFILE:
    case -ENFILE:
        return make_error(-result);
    default:
        return errc::resolve_failed;
    }
}

} // namespace

int look_up(const char* host, std::uint16_t port, int flags, std::vector<endpoint>& found) {
    addrinfo hints{};
    hints.ai_family = AF_UNSPEC;
    hints.ai_socktype = SOCK_STREAM;
    hints.ai_flags = flags;
    addrinfo* list = nullptr;
    const int code = ::getaddrinfo(host, std::to_string(port).c_str(), &hints, &list);
    if (code != 0) {
        return code;
    }
    for (const addrinfo* each = list; each != nullptr; each = each->ai_next) {
        if (each->ai_family == AF_INET || each->ai_family == AF_INET6) {
            found.push_back(endpoint::from_native(each->ai_addr, each->ai_addrlen));
        }
    }
    ::freeaddrinfo(list);
    return found.empty() ? EAI_NONAME : 0;
}

void check_host_name(const std::string& host) {
    if (const std::size_t zero = host.find('\0'); zero != std::string::npos) {
        // getaddrinfo would ignore everything after the zero byte, and could resolve the wrong host.
        throw_error(errc::invalid_endpoint,
                    "resolve " + host.substr(0, zero) + ": the name contains a zero byte");
    }
}

void check_lookup_result(const std::string& host, int result) {
    if (result == -ECANCELED) {
        throw_error(errc::canceled, "resolve " + host);
    }
    if (result == -EMFILE || result == -ENFILE) {
        throw_error(resolve_error(result), "resolve " + host);
    }
    if (result != 0) {
        throw_error(resolve_error(result), fmt::format("resolve {}: {}", host, ::gai_strerror(result)));
    }
}

} // namespace phoenix::net::detail
