#include <phoenix/replication/session/link_credentials.hpp>

#include <phoenix/net/error.hpp>
#include <phoenix/net/tls/error.hpp>
#include <phoenix/replication/session/handshake.hpp>

#include <algorithm>
#include <chrono>
#include <utility>

namespace phoenix::replication {

link_credentials::link_credentials(const net::tls_credentials& credentials, std::string own_name)
    : own_name_(std::move(own_name)), source_(credentials), context_(make_context(credentials)) {}

bool link_credentials::replace(const net::tls_credentials& credentials) {
    if (credentials == source_) {
        return false;
    }
    std::unique_ptr<net::tls_context> made = make_context(credentials);
    const net::tls_credentials earlier = std::exchange(source_, credentials);
    context_ = std::move(made);
    ++generation_;
    if (source_.identities != earlier.identities) {
        certificate_generation_ = generation_;
    }
    return true;
}

std::unique_ptr<net::tls_context> link_credentials::make_context(const net::tls_credentials& from) const {
    if (from.identities.size() != 1 || from.authorities.empty()) {
        net::throw_error(net::tls_errc::invalid_credentials,
                         "expected one identity and at least one authority");
    }
    net::tls_options options;
    options.protocols = {"phoenix"};
    // A resumed session lacks the certificates that are needed to verify a link again.
    options.resumes_sessions = false;
    // session_options::handshake_deadline applies instead.
    options.handshake_timeout = std::chrono::hours(1);
    auto made = std::make_unique<net::tls_context>(from, options);
    const net::tls_certificate own = made->certificate();
    if (std::ranges::find(own.uris, own_name_) == own.uris.end()) {
        net::throw_error(net::tls_errc::invalid_credentials,
                         "expected the URI " + own_name_ + " among the alternative names of \"" +
                             own.subject + "\", found " + describe_uris(own.uris));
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
    std::string text;
    for (const std::string& each : uris) {
        text += (text.empty() ? "" : ", ") + each;
    }
    std::ranges::replace_if(text, [](char each) { return each < ' ' || each > '~'; }, '?');
    return text.empty() ? "no URI" : text.substr(0, bytes_max);
}

} // namespace phoenix::replication
