// The flags that protect links to nodes: --node-certificate and others. docs/operating/security.md explains them.
//
//   link_flags links(app, "--node", "this node's certificate");
//   links.add_modes(app, options.security);         // only for a node; a client uses TLS if it has a certificate
//   app.parse(argc, argv);
//   links.apply(options.security, !secret_file.empty());
#pragma once

#include <phoenix/replication/options.hpp>

#include <string>

#include <CLI/CLI.hpp>

namespace phoenix::replication::detail {

class link_flags {
public:
    /// Adds PREFIX-certificate, -key, -authorities and -revocations. `holder` describes the certificate for --help.
    link_flags(CLI::App& app, std::string prefix, const std::string& holder);

    link_flags(const link_flags&) = delete;
    link_flags& operator=(const link_flags&) = delete;

    /// Adds PREFIX-tls, PREFIX-secret-optional, --link-encryption and --frame-authentication. `security` must outlive
    /// the parsing.
    void add_modes(CLI::App& app, security_options& security);

    /// Reads the files into `security`, on a loop of its own. Flags that were not given change nothing. Throws
    /// std::runtime_error, also if links could lack both TLS and a secret.
    void apply(security_options& security, bool has_secret) const;

private:
    const std::string prefix_;
    std::string certificate_;
    std::string key_;
    std::string authorities_;
    std::string revocations_;
    std::string tls_;
};

/// Throws std::runtime_error if peers with the same authorities would now refuse the certificate in `security`.
void verify_own_certificate(const security_options& security);

} // namespace phoenix::replication::detail
