// The flags that protect links to nodes: --node-certificate and others. docs/operating/security.md explains them.
//
//   link_flags links(app, "--node", "this node's certificate");
//   links.add_modes(app);                           // only for a node; a client uses TLS if it has a certificate
//   app.parse(argc, argv);
//   options.security = links.read(!secret_file.empty(), "--secret-file");
#pragma once

#include <phoenix/replication/options.hpp>

#include <string>

namespace CLI { // NOLINT(readability-identifier-naming): the namespace of CLI11
class App;      // NOLINT(readability-identifier-naming)
}

namespace resp {

class link_flags {
public:
    /// Adds PREFIX-certificate, -key, -authorities and -revocations. `holder` describes the certificate for --help.
    link_flags(CLI::App& app, std::string prefix, const std::string& holder);

    link_flags(const link_flags&) = delete;
    link_flags& operator=(const link_flags&) = delete;

    /// Adds PREFIX-tls, PREFIX-secret-optional and --frame-authentication.
    void add_modes(CLI::App& app);

    /// Reads the files, on a loop of its own. Throws std::runtime_error, also if links could lack TLS and
    /// `secret_flag` was not given (`has_secret`).
    [[nodiscard]] phoenix::replication::security_options read(bool has_secret,
                                                              const std::string& secret_flag) const;

private:
    const std::string prefix_;
    std::string certificate_;
    std::string key_;
    std::string authorities_;
    std::string revocations_;
    std::string tls_;
    phoenix::replication::frame_authentication frames_ =
        phoenix::replication::frame_authentication::preferred;
    bool is_secret_optional_ = false;
};

/// Throws std::runtime_error if peers with the same authorities would now refuse the certificate in `security`.
void verify_own_certificate(const phoenix::replication::security_options& security);

} // namespace resp
