#include "kernel/look_up.hpp"

#include <phoenix/net/error.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <memory>
#include <span>
#include <string>
#include <system_error>
#include <type_traits>

#include <netdb.h>
#include <resolv.h>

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

/// Returns nothing if the record is malformed.
[[nodiscard]] std::optional<service_record> read_service_record(const ns_msg& answer, const ns_rr& record) {
    constexpr int numbers_bytes = 3 * NS_INT16SZ;
    const unsigned char* const data = ns_rr_rdata(record);
    std::array<char, NS_MAXDNAME> target{};
    if (ns_rr_rdlen(record) <= numbers_bytes ||
        ::ns_name_uncompress(ns_msg_base(answer), ns_msg_end(answer), data + numbers_bytes, target.data(),
                             target.size()) != ns_rr_rdlen(record) - numbers_bytes) {
        return std::nullopt;
    }
    const auto number = [data](std::size_t index) {
        return static_cast<std::uint16_t>(::ns_get16(data + index * NS_INT16SZ));
    };
    service_record found{number(0), number(1), number(2), target.data()};
    if (found.target != ".") {
        found.target += '.';
    }
    return found;
}

[[nodiscard]] int read_service_answer(std::span<const unsigned char> bytes,
                                      std::vector<service_record>& found) {
    ns_msg answer{};
    if (::ns_initparse(bytes.data(), static_cast<int>(bytes.size()), &answer) != 0) {
        return EAI_FAIL;
    }
    for (int index = 0; index < ns_msg_count(answer, ns_s_an); ++index) {
        ns_rr record{};
        if (::ns_parserr(&answer, ns_s_an, index, &record) != 0) {
            return EAI_FAIL;
        }
        // The answer for an alias also contains CNAME records.
        if (ns_rr_type(record) == ns_t_srv && ns_rr_class(record) == ns_c_in) {
            const std::optional<service_record> read = read_service_record(answer, record);
            if (!read) {
                return EAI_FAIL;
            }
            found.push_back(*read);
        }
    }
    return found.empty() ? EAI_NONAME : 0;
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

failure lookup_failure(const std::string& host, int result) {
    if (result == -ECANCELED) {
        return {errc::canceled, "resolve " + host};
    }
    if (result == -EMFILE || result == -ENFILE) {
        return {resolve_error(result), "resolve " + host};
    }
    return {resolve_error(result), fmt::format("resolve {}: {}", host, ::gai_strerror(result))};
}

int look_up_service(const char* name, std::vector<service_record>& found,
                    const std::optional<endpoint>& server) {
    // Each lookup has a state of its own, so it is thread-safe, and sees changes to /etc/resolv.conf.
    std::remove_pointer_t<res_state> state{};
    if (::res_ninit(&state) != 0) {
        return EAI_AGAIN;
    }
    const std::unique_ptr<decltype(state), void (*)(res_state)> closing(&state, &::res_nclose);
    if (server) {
        state.nscount = 1;
        std::memcpy(&state.nsaddr_list[0], server->data(), sizeof(sockaddr_in));
    }
    std::vector<unsigned char> answer(NS_MAXMSG);
    const int size = ::res_nsearch(&state, name, ns_c_in, ns_t_srv, answer.data(), NS_MAXMSG);
    if (size >= 0) {
        return read_service_answer(std::span(answer).first(std::min<std::size_t>(size, answer.size())),
                                   found);
    }
    switch (state.res_h_errno) {
    case HOST_NOT_FOUND:
    case NO_DATA:
        return EAI_NONAME;
    case NO_RECOVERY:
        return EAI_FAIL;
    default:
        return EAI_AGAIN;
    }
}

} // namespace phoenix::net::detail
