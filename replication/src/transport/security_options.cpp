#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/status.hpp>

#include "base/options_check.hpp"

#include <fmt/format.h>

namespace phoenix::replication {

std::string_view to_string(link_protection protection) noexcept {
    switch (protection) {
    case link_protection::authenticated:
        return "authenticated";
    case link_protection::encrypted:
        return "encrypted";
    case link_protection::tls:
        return "tls";
    case link_protection::none:
        break;
    }
    return "none";
}

void security_options::validate(const char* owner) const {
    const options_check expect(owner, "security.");
    if (tls == tls_mode::off) {
        expect(credentials == net::tls_credentials() && watched_files.identities.empty(), "tls",
               "allowed, preferred or required, since there are credentials");
    } else {
        expect(!credentials.identities.empty() && credentials.identities.size() <= 2 &&
                   !credentials.authorities.empty(),
               "credentials", "one or two identities, and at least one authority");
    }
    expect(watched_files.identities.size() <= 2 &&
               watched_files.identities.empty() == watched_files.authorities.empty(),
           "watched_files", "empty, or the files of one or two identities and of the authorities");
}

std::string certified_name(std::string_view cluster, node_id node) {
    constexpr std::string_view unreserved =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~";
    std::string name = "phoenix://";
    for (const char each : cluster) {
        if (unreserved.contains(each)) {
            name += each;
        } else {
            name += fmt::format("%{:02X}", static_cast<unsigned char>(each));
        }
    }
    if (node == codec::applicant_node || codec::is_guest(node)) {
        return name + "/guest";
    }
    if (node == codec::client_node) {
        return name + "/client";
    }
    return name + (node == codec::admin_node ? "/admin" : fmt::format("/node/{}", node));
}

} // namespace phoenix::replication
