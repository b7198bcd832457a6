// The error reply to a command that has failed.
#pragma once

#include <phoenix/net/error.hpp>

#include <resp/protocol/command_error.hpp>
#include <resp/protocol/protocol.hpp>

#include <concepts>
#include <cstddef>
#include <stdexcept>
#include <string>
#include <system_error>

namespace resp {

/// Call this in a catch block. Replaces the reply from the position `begin` on by an error for the current exception.
/// `describe` returns the error for a std::system_error. Cancellation and unexpected exceptions propagate.
template <std::invocable<const std::system_error&> Describe>
void reply_failure(reply_writer& reply, std::size_t begin, Describe describe) {
    std::string error;
    try {
        throw;
    } catch (const command_error& e) {
        error = e.what();
    } catch (const std::length_error& e) {
        error = "ERR " + std::string(e.what());
    } catch (const std::system_error& e) {
        if (phoenix::net::is_canceled(e.code())) {
            throw;
        }
        error = describe(e);
    }
    reply.cut_back(begin);
    reply.error(error);
}

} // namespace resp
