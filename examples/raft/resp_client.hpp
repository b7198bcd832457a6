// A minimal client for RESP 2, the protocol of Redis: one connection for each command.
//
//   const reply found = ask(here, "10.0.0.1:6379", {"PHOENIX.RAFT", "STATUS"}, 3s);
//   std::cout << found["role"].text;
#pragma once

#include <phoenix/net/loop.hpp>

#include <chrono>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace raft_tool {

struct reply {
    /// A string, or the digits of an integer.
    std::string text;
    std::vector<reply> elements;

    /// Looks up a field in an array of names and values. Throws std::runtime_error if it is missing.
    [[nodiscard]] const reply& operator[](std::string_view name) const;
};

/// A request that the server or this program has refused.
class refusal : public std::runtime_error {
public:
    using std::runtime_error::runtime_error;
};

/// Sends `command`, and runs the loop `here` until the reply arrives. Throws `refusal` if the reply is an error or is
/// not RESP, and std::runtime_error on a timeout. Both error messages begin with `address`.
reply ask(phoenix::net::loop& here, const std::string& address, const std::vector<std::string>& command,
          std::chrono::seconds timeout);

} // namespace raft_tool
