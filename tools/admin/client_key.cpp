// phoenix-admin client-key: derives the key that admits clients, and nobody else.
#include <phoenix/replication/flags.hpp>
#include <phoenix/replication/options.hpp>

#include "commands.hpp"
#include "transport/secrets.hpp"

#include <iostream>
#include <memory>
#include <stdexcept>
#include <string>

namespace admin {

action define_client_key(CLI::App& command) {
    command.description("Print a key that clients can use in place of the cluster's secret");
    command.footer(
        "Its holder can be neither a member nor an admin. It lasts as long as the first secret of the file.\n"
        "Exit status: 0, or 2 after an error.");
    const auto path = std::make_shared<std::string>();
    command.add_option("--secret-file", *path, "A file with the secrets of the cluster, one per line")
        ->required();
    return [path] {
        const std::string secret = phoenix::replication::read_secrets("--secret-file", *path).front();
        if (phoenix::replication::is_client_key(secret)) {
            throw std::runtime_error("--secret-file: expected the cluster's secret, found a client key");
        }
        std::cout << phoenix::replication::client_key_of(secret) << '\n';
        return succeeded;
    };
}

} // namespace admin
