// The flags of phoenix-peer that say who may connect, and how. Their names are those of Redis. See
// docs/gateway.md.
//
//   access_flags given;
//   given.add_to(flags);
//   given.apply(flags, options);        // in a check of `flags`
#pragma once

#include <resp/config/options.hpp>

#include <string>
#include <vector>

namespace resp {

class access_flags {
public:
    /// This object must live until `flags` has parsed the flags.
    void add_to(replication::flag_set& flags);

    /// Reads and checks the files, and completes `made.ports`, `made.access` and `made.clients`. `made.ports.plain`
    /// must hold the addresses of --resp. Throws std::runtime_error, whose message names the flag and contains no
    /// password.
    void apply(replication::flag_set& flags, peer_options& made) const;

private:
    void apply_addresses(replication::flag_set& flags, port_options& ports) const;
    void apply_tls(replication::flag_set& flags, peer_options& made) const;
    void apply_passwords(replication::flag_set& flags, peer_options& made) const;

    std::vector<std::string> tls_ports_;
    std::string certificate_file_;
    std::string key_file_;
    std::string authority_file_;
    std::string revocation_file_;
    std::string client_certificates_ = "yes";
    std::string protocols_ = "TLSv1.3";
    double reload_seconds_ = 10;
    double handshake_seconds_ = 10;
    std::size_t handshakes_max_ = server_options().handshakes_max;
    std::string unix_socket_;
    std::string unix_permissions_ = "700";
    std::string password_;
    std::string password_file_;
    bool is_protected_ = true;
};

} // namespace resp
