// A minimal client for RESP 2, the protocol of Redis.
//
//   const reply found = ask(here, "10.0.0.1:6379", {"PHOENIX.RAFT", "STATUS"}, 3s);
//   std::cout << found["role"].text;
//
//   connection server(co_await net::connect_to("10.0.0.1:6379"));      // for several commands, in a coroutine
//   const reply info = co_await server.ask(command);
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>

#include <chrono>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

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
    explicit connection(phoenix::net::stream server) noexcept : server_(std::move(server)) {}

    /// Sends `command` and waits for its reply, of at most 1 MiB. Throws `refusal` if the reply is an error or is not
    /// RESP, and std::runtime_error if the connection ends. After an exception, the connection must not be used again.
    [[nodiscard]] phoenix::net::task<reply> ask(std::vector<std::string> command);

private:
    phoenix::net::stream server_;
};

/// Sends `command` on a new connection, and runs the given loop until the reply arrives. Throws `refusal` if the reply
/// is an error or is not RESP, and std::runtime_error on a timeout. Both error messages begin with `address`.
reply ask(phoenix::net::loop& here, const std::string& address, const std::vector<std::string>& command,
          std::chrono::seconds timeout);

} // namespace resp_client
