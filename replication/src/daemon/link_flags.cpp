#include "daemon/link_flags.hpp"

#include <phoenix/net/loop.hpp>
#include <phoenix/net/tls/context.hpp>

#include "daemon/command_line.hpp"

#include <fmt/format.h>

#include <chrono>
#include <map>
#include <stdexcept>
#include <system_error>
#include <utility>

#include <CLI/CLI.hpp>

namespace phoenix::replication::detail {

namespace {

const std::map<std::string, tls_mode>& tls_modes() {
    static const std::map<std::string, tls_mode> all{{"off", tls_mode::off},
                                                     {"allowed", tls_mode::allowed},
                                                     {"preferred", tls_mode::preferred},
                                                     {"required", tls_mode::required}};
    return all;
}

} // namespace

link_flags::link_flags(CLI::App& app, std::string prefix, const std::string& holder)
    : prefix_(std::move(prefix)) {
    CLI::Option* const certificate =
        app.add_option(prefix_ + "-certificate", certificate_, "A PEM file with " + holder + ", for TLS");
    certificate->needs(app.add_option(prefix_ + "-key", key_, "A PEM file with the key of that certificate")
                           ->needs(certificate));
    certificate->needs(app.add_option(prefix_ + "-authorities", authorities_,
                                      "A PEM file with the authorities that certify nodes")
                           ->needs(certificate));
    app.add_option(prefix_ + "-revocations", revocations_, "A PEM file with their revocation lists")
        ->needs(certificate);
}

void link_flags::add_modes(CLI::App& app, security_options& security) {
    app.add_option(
           prefix_ + "-tls", tls_,
           "TLS between nodes: off, allowed (accepted, but not dialled), preferred (dialled, but not "
           "required) or required, the default with a certificate. The files are read again each second")
        ->check(CLI::IsMember(tls_modes()));
    app.add_flag(prefix_ + "-secret-optional", security.is_secret_optional,
                 "Accept a certified peer that has no secret, although this node has one");
    bind_choice(
        app, "--link-encryption", security.encryption,
        "Encrypts links without TLS: required, preferred (also accepts peers that cannot encrypt) or off "
        "(links are only authenticated, if the other end has chosen that, too)",
        {{"off", link_encryption::off},
         {"preferred", link_encryption::preferred},
         {"required", link_encryption::required}});
    using enum frame_authentication;
    bind_choice(
        app, "--frame-authentication", security.frames,
        "Protects unencrypted links against changes on their way: off (also turns encryption off), preferred "
        "(used with peers that support it) or required",
        {{"off", off}, {"preferred", preferred}, {"required", required}});
}

void link_flags::apply(security_options& made, bool has_secret) const {
    if (!tls_.empty() || !certificate_.empty()) {
        made.tls = tls_modes().at(tls_.empty() ? "required" : tls_);
    }
    if (!has_secret && made.tls != tls_mode::required) {
        throw std::runtime_error(
            fmt::format("--secret-file is required, unless all links use TLS: see {}-certificate", prefix_));
    }
    if (made.tls == tls_mode::off || (certificate_.empty() && !made.credentials.identities.empty())) {
        return;
    }
    if (certificate_.empty() || key_.empty() || authorities_.empty()) {
        throw std::runtime_error(
            fmt::format("{}{}: expected the paths {}-certificate, {}-key and {}-authorities", prefix_,
                        tls_.empty() ? "-certificate" : "-tls", prefix_, prefix_, prefix_));
    }
    made.watched_files = {{{certificate_, key_}}, authorities_, revocations_};
    net::loop here({.log = {.level = net::log_level::off}});
    try {
        made.credentials = here.run(net::read_credentials(made.watched_files));
    } catch (const std::system_error& e) {
        throw std::runtime_error(fmt::format("the files for {}-certificate: {}", prefix_, e.what()));
    }
}

void verify_own_certificate(const security_options& security) {
    if (security.tls == tls_mode::off) {
        return;
    }
    const auto now = std::chrono::system_clock::now();
    try {
        net::tls_context(security.credentials).verify_identity(now);
    } catch (const std::system_error& e) {
        throw std::runtime_error(std::string("peers would refuse this node, and report: ") + e.what());
    }
    net::verify_credentials(security.credentials, now);
}

} // namespace phoenix::replication::detail
