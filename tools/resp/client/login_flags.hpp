// The flags with which a program logs in to a Redis-compatible server. Their names are those of redis-cli.
#pragma once

#include "client.hpp"

#include <string>

#include <CLI/CLI.hpp>

namespace resp_client {

/// Adds the flags, below the heading `group` of --help. If a flag is repeated, its last value counts.
inline void add_login_flags(CLI::App& app, login_options& login, const std::string& group = "Login") {
    const auto add = [&](const char* name, std::string& value, const char* help) {
        app.add_option(name, value, help)->capture_default_str()->take_last()->group(group);
    };
    add("--password-file", login.password_file,
        "A file with the password for AUTH. By default, the variable REDISCLI_AUTH is used if it is set");
    app.add_flag("--tls", login.uses_tls, "Connect with TLS")->group(group);
    add("--cacert", login.authority_file, "With --tls: the authorities that certify the peers");
    add("--cert", login.certificate_file, "With --tls: this client's certificate");
    add("--key", login.key_file, "With --tls: the private key of that certificate");
    add("--sni", login.server_name,
        "With --tls: the name in the peers' certificates; by default, their host");
}

} // namespace resp_client
