// A minimal client for RESP 2, the protocol of Redis.
//
//   const connector peers(here, options);
//   const reply found = peers.ask("10.0.0.1:6379", {"PHOENIX.RAFT", "STATUS"}, 3s);
//   std::cout << found["role"].text;
//
//   connection server = co_await peers.connect("10.0.0.1:6379");       // for several commands, in a coroutine
//   const reply info = co_await server.ask(command);
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/tls/context.hpp>

#include <array>
#include <chrono>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <resp/client_stream.hpp>

namespace resp_client {

struct reply {
    /// A string, or the digits of an integer.
    std::string text;
    std::vector<reply> elements;

    /// Looks up a field in an array of names and values. Throws std::runtime_error if it is missing.
    [[nodiscard]] const reply& operator[](std::string_view name) const;
};

/// The exception for a request that was refused by the server or by this program.
class refusal : public std::runtime_error {
public:
    using std::runtime_error::runtime_error;
};

class connection {
public:
    explicit connection(resp::client_stream server) noexcept : server_(std::move(server)) {}

    /// Sends `command` and waits for its reply, of at most 1 MiB. Throws `refusal` if the reply is an error or is not
    /// RESP, and std::runtime_error if the connection ends. After an exception, the connection must not be used again.
    [[nodiscard]] phoenix::net::task<reply> ask(std::vector<std::string> command);

private:
    resp::client_stream server_;
};

/// The flags with which a program says how it logs in. Their names are those of redis-cli.
struct login_options {
    std::string user = "default";
    /// If empty, the variable REDISCLI_AUTH is used. If that is empty, too, AUTH is not sent.
    std::string password_file;
    bool uses_tls = false;
    std::string authority_file;
    std::string certificate_file;
    std::string key_file;
    /// The name that the server's certificate must have. If empty, the host of the address is used.
    std::string server_name;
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

/// Opens connections and logs in. Use it only on the loop that was passed to the constructor.
class connector {
public:
    /// Reads the files, and runs `here` meanwhile. Throws std::runtime_error, which names the flag or the file.
    connector(phoenix::net::loop& here, login_options options);

    /// Throws `refusal` if either side refuses the other, and std::runtime_error if the server cannot be reached. The
    /// connector must outlive the task.
    [[nodiscard]] phoenix::net::task<connection> connect(std::string address) const;

    /// Sends `command` on a new connection, and runs the loop until the reply arrives. Throws `refusal` if the reply is
    /// an error or is not RESP, and std::runtime_error on a timeout. Both error messages begin with `address`.
    reply ask(const std::string& address, const std::vector<std::string>& command,
              std::chrono::seconds timeout) const;

private:
    phoenix::net::loop& loop_;
    const login_options options_;
    std::string password_;
    std::optional<phoenix::net::tls_context> tls_;
};

} // namespace resp_client
