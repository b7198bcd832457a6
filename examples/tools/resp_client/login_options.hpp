// The flags with which a program logs in to a Redis-compatible server. Their names are those of redis-cli.
#pragma once

#include <array>
#include <string>

namespace resp_client {

struct login_options {
    /// If empty, AUTH is sent without a name, as servers before Redis 6 expect.
    std::string user = "default";
    /// If empty, the variable REDISCLI_AUTH is used. If that is empty, too, AUTH is not sent.
    std::string password_file = {};
    bool uses_tls = false;
    std::string authority_file = {};
    std::string certificate_file = {};
    std::string key_file = {};
    /// The name that the server's certificate must have. If empty, the host of the address is used.
    std::string server_name = {};
};

/// A flag that takes a text.
struct login_flag {
    const char* name;
    std::string login_options::* value;
    const char* help;
};

inline constexpr std::array login_flags{
    login_flag{"--user", &login_options::user, "The user for AUTH"},
    login_flag{
        "--password-file", &login_options::password_file,
        "A file with the password for AUTH. By default, the variable REDISCLI_AUTH is used if it is set"},
    login_flag{"--cacert", &login_options::authority_file,
               "With --tls: the authorities that certify the peers"},
    login_flag{"--cert", &login_options::certificate_file, "With --tls: this client's certificate"},
    login_flag{"--key", &login_options::key_file, "With --tls: the private key of that certificate"},
    login_flag{"--sni", &login_options::server_name,
               "With --tls: the name in the peers' certificates; by default, their host"},
};

} // namespace resp_client
