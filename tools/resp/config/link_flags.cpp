#include <resp/config/link_flags.hpp>

#include <phoenix/net/loop.hpp>
#include <phoenix/net/tls/context.hpp>

#include <resp/config/command_line.hpp>

#include <fmt/format.h>

#include <chrono>
#include <map>
#include <stdexcept>
#include <system_error>
#include <utility>

#include <CLI/CLI.hpp>

namespace resp {

namespace {

using phoenix::replication::frame_authentication;
using phoenix::replication::security_options;
using phoenix::replication::tls_mode;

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

void link_flags::add_modes(CLI::App& app) {
    app.add_option(
           prefix_ + "-tls", tls_,
           "TLS between nodes: off, allowed (accepted, but not dialled), preferred (dialled, but not "
           "required) or required, the default with a certificate. The files are read again each second")
        ->check(CLI::IsMember(tls_modes()));
    app.add_flag(prefix_ + "-secret-optional", is_secret_optional_,
                 "Accept a certified peer that has no secret, although this node has one");
    using enum frame_authentication;
    bind_choice(app, "--frame-authentication", frames_,
                "Protects links without TLS against changes on their way: off, preferred (used with peers "
                "that support it) or required",
                {{"off", off}, {"preferred", preferred}, {"required", required}});
}

security_options link_flags::read(bool has_secret, const std::string& secret_flag) const {
    security_options made;
    made.frames = frames_;
    made.tls = tls_modes().at(!tls_.empty() ? tls_ : certificate_.empty() ? "off" : "required");
    made.is_secret_optional = is_secret_optional_;
    if (!has_secret && made.tls != tls_mode::required) {
        throw std::runtime_error(fmt::format("{} is required, unless all links use TLS: see {}-certificate",
                                             secret_flag, prefix_));
    }
    if (made.tls == tls_mode::off) {
        return made;
    }
    if (certificate_.empty() || key_.empty() || authorities_.empty()) {
        throw std::runtime_error(
            fmt::format("{}{}: expected the paths {}-certificate, {}-key and {}-authorities", prefix_,
                        tls_.empty() ? "-certificate" : "-tls", prefix_, prefix_, prefix_));
    }
    made.watched_files = {{{certificate_, key_}}, authorities_, revocations_};
    phoenix::net::loop here({.log = {.level = phoenix::net::log_level::off}});
    try {
        made.credentials = here.run(phoenix::net::read_credentials(made.watched_files));
    } catch (const std::system_error& e) {
        throw std::runtime_error(fmt::format("the files for {}-certificate: {}", prefix_, e.what()));
    }
    return made;
}

void verify_own_certificate(const security_options& security) {
    if (security.tls == tls_mode::off) {
        return;
    }
    const auto now = std::chrono::system_clock::now();
    try {
        phoenix::net::tls_context(security.credentials).verify_identity(now);
    } catch (const std::system_error& e) {
        throw std::runtime_error(std::string("peers would refuse this node, and report: ") + e.what());
    }
    phoenix::net::verify_credentials(security.credentials, now);
}

} // namespace resp
