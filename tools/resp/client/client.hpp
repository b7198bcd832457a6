// A minimal client for RESP 2, the protocol of Redis.
//
//   const connector login = co_await connector::make(options);
//   connection server = co_await login.log_in(std::move(socket), "10.0.0.1:6379");
//   const reply info = co_await server.ask(command);
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/tls/any_stream.hpp>
#include <phoenix/net/tls/context.hpp>

#include <chrono>
#include <cstdint>
#include <memory>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace resp_client {

struct login_options {
    /// If empty, the variable REDISCLI_AUTH is used. If that is empty, too, AUTH is not sent.
    std::string password_file = {};
    bool uses_tls = false;
    std::string authority_file = {};
    std::string certificate_file = {};
    std::string key_file = {};
    /// The name that the server's certificate must have. If empty, the host of the address is used.
    std::string server_name = {};
};

struct reply {
    /// A string, or the digits of an integer. Empty for null.
    std::string text;
    std::vector<reply> elements;
    bool is_null = false;

    /// Looks up a field in an array of names and values. Throws std::runtime_error if it is missing.
    [[nodiscard]] const reply& operator[](std::string_view name) const;
};

/// The exception for a request that was refused by the server or by this program.
class refusal : public std::runtime_error {
public:
    using std::runtime_error::runtime_error;
};

/// An error reply. The message is its text, such as "NOAUTH Authentication required."
class error_reply : public refusal {
public:
    using refusal::refusal;
};

/// Replaces each byte that is not printable ASCII with '?', so that a server's text cannot control the terminal.
[[nodiscard]] std::string printable(std::string_view text);

/// Encodes a command and its arguments.
[[nodiscard]] std::string encode_request(std::span<const std::string> words);

inline constexpr std::size_t reply_bytes_max = 1024UL * 1024;

/// Parses replies that arrive in pieces of any size.
class reply_parser {
public:
    /// Stores the reply in `kept`, which must outlive the parser. Without it, only counts replies, in constant memory.
    explicit reply_parser(reply* kept = nullptr) noexcept : kept_(kept) {}

    /// Adds to the number of expected replies. Must be called before these replies can arrive.
    void expect(std::uint64_t replies) noexcept { missing_ += replies; }

    /// Number of expected replies that have not yet arrived in full.
    [[nodiscard]] std::uint64_t missing() const noexcept { return missing_; }

    /// Parses the next received bytes, and returns the number of replies that end in these bytes. Throws
    /// `refusal` if the data is malformed, and `error_reply` for an error, even inside an array.
    [[nodiscard]] std::uint64_t count(std::span<const std::byte> received);

private:
    /// Handles the complete line in `line_`.
    void read_line();
    /// Stores a value whose header is in `line_`.
    void keep_value(std::uint64_t elements);
    void end_value();

    /// The value that is being stored, or null if values are only counted.
    reply* kept_;
    /// The arrays around that value, with their lengths. The innermost one is last.
    std::vector<std::pair<reply*, std::uint64_t>> open_arrays_;
    std::uint64_t missing_ = 0;
    /// Number of values still missing from the current reply, including the elements of nested arrays.
    std::uint64_t values_left_ = 0;
    /// Number of bytes still missing from the current string, including its line end.
    std::uint64_t string_left_ = 0;
    /// The current line. It is truncated if values are only counted.
    std::string line_;
};

class connection {
public:
    explicit connection(phoenix::net::any_stream server) noexcept : server_(std::move(server)) {}

    /// Sends `command` and waits for its reply, of at most 1 MiB. Throws `refusal` if the reply is an error or is not
    /// RESP, or if the connection ends before its first reply. Throws std::runtime_error if it ends later. After any
    /// exception but `error_reply`, the connection must not be used again.
    [[nodiscard]] phoenix::net::task<reply> ask(std::vector<std::string> command);

    /// For requests and replies that the caller handles itself.
    [[nodiscard]] phoenix::net::any_stream& stream() noexcept { return server_; }

private:
    [[nodiscard]] phoenix::net::task<reply> exchange(std::string request);

    phoenix::net::any_stream server_;
    bool has_replied_ = false;
};

/// Logs in on new connections. It must outlive its tasks.
class connector {
public:
    /// Reads the files. Throws std::runtime_error, which names the flag or the file.
    [[nodiscard]] static phoenix::net::task<connector> make(login_options options);

    /// Performs the TLS handshake and the login, if the options ask for them, on a new connection to `address`. Throws
    /// `refusal` if either fails.
    [[nodiscard]] phoenix::net::task<connection> log_in(phoenix::net::stream socket,
                                                        std::string address) const;

private:
    explicit connector(login_options options);

    login_options options_;
    std::string password_;
    /// Null without TLS.
    std::unique_ptr<phoenix::net::tls_context> tls_;
};

} // namespace resp_client
