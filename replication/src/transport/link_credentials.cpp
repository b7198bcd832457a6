#include "transport/link_credentials.hpp"

#include <phoenix/net/error.hpp>
#include <phoenix/net/tls/context.hpp>

#include "transport/handshake.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <system_error>
#include <utility>

namespace phoenix::replication {

link_credentials::link_credentials(const net::tls_credentials& credentials, std::string own_name)
    : own_name_(std::move(own_name)) {
    adopt(credentials);
}

bool link_credentials::replace(const net::tls_credentials& credentials) {
    if (credentials == source_) {
        return false;
    }
    const bool has_new_certificate = credentials.identities != source_.identities;
    adopt(credentials);
    ++generation_;
    if (has_new_certificate) {
        certificate_generation_ = generation_;
    }
    return true;
}

std::string link_credentials::defect_at(net::wall_time when) const {
    for (const net::tls_role role : {net::tls_role::server, net::tls_role::client}) {
        try {
            context(role).verify_identity(when, role);
        } catch (const std::system_error& e) {
            // The message ends with the text of its code, which speaks of a peer's certificate.
            const std::string whole = e.what();
            return (role == net::tls_role::server ? "when it accepts (serverAuth): "
                                                  : "when it dials (clientAuth): ") +
                   whole.substr(0, whole.rfind(": " + e.code().message()));
        }
    }
    return {};
}

void link_credentials::adopt(net::tls_credentials credentials) {
    const std::vector<net::tls_identity>& identities = credentials.identities;
    if (identities.empty() || identities.size() > 2 || credentials.authorities.empty()) {
        net::throw_error(net::tls_errc::invalid_credentials,
                         "expected one or two identities, and at least one authority");
    }
    std::unique_ptr<net::tls_context> accepting = make_context(credentials, identities[0]);
    dialling_ = identities.size() == 2 ? make_context(credentials, identities[1]) : nullptr;
    accepting_ = std::move(accepting);
    source_ = std::move(credentials);
}

std::unique_ptr<net::tls_context> link_credentials::make_context(const net::tls_credentials& from,
                                                                 const net::tls_identity& identity) const {
    const net::tls_credentials single{{identity}, from.authorities, from.revocations};
    net::tls_options options;
    options.protocols = {"phoenix"};
    // A resumed session lacks the certificates that are needed to verify a link again.
    options.resumes_sessions = false;
    // A link ends with a bye. A node that stops cannot wait to send close_notify, and a reset could overtake its bye.
    options.requires_close_notify = false;
    // session_options::handshake_deadline applies instead.
    options.handshake_timeout = std::chrono::hours(1);
    auto made = std::make_unique<net::tls_context>(single, options);
    const net::tls_certificate own = made->certificate();
    if (!std::ranges::contains(own.uris, own_name_)) {
        net::throw_error(net::tls_errc::invalid_credentials,
                         fmt::format("expected the URI {} among the alternative names of \"{}\", found {}",
                                     own_name_, own.subject, describe_uris(own.uris)));
    }
    return made;
}

std::unique_ptr<link_credentials> credentials_of(const handshake_options& who) {
    if (who.security.tls == tls_mode::off) {
        return nullptr;
    }
    return std::make_unique<link_credentials>(who.security.credentials,
                                              certified_name(who.cluster, who.self.node));
}

std::string describe_uris(const std::vector<std::string>& uris) {
    constexpr std::size_t bytes_max = 300;
    std::string text = fmt::to_string(fmt::join(uris, ", "));
    std::ranges::replace_if(text, [](char each) { return each < ' ' || each > '~'; }, '?');
    return text.empty() ? "no URI" : text.substr(0, bytes_max);
}

} // namespace phoenix::replication
