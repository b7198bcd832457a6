// Runs the writes of replication clients as commands, so that the same rules hold for them as for Redis clients.
#pragma once

#include <phoenix/replication/unstable.hpp>

#include <resp/commands/executor.hpp>

namespace resp {

/// A handler for set_client_handler(). Throws std::system_error with the command's error reply.
void run_client_write(executor& run, const phoenix::codec::client_write& write);

} // namespace resp
