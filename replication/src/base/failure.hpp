// Turns the failure of a task into a message, for callers that log it or try again.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/error.hpp>

#include <string>
#include <utility>

namespace phoenix::replication {

/// Runs `work`. Returns the message of its std::system_error, or an empty string. Cancellation is still thrown.
[[nodiscard]] inline net::task<std::string> failure_of(net::task<> work) {
    try {
        co_await std::move(work);
    } catch (const std::system_error& e) {
        rethrow_if_canceled(e);
        co_return e.what();
    }
    co_return std::string();
}

} // namespace phoenix::replication
