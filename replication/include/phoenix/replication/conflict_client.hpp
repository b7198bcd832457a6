// Lists and resolves the conflicts of a node's fields, without joining its cluster.
//
//   conflict_client client(loop, {.cluster = "tea", .secret = secret});
//   co_await client.connect(address);                        // where the node listens for its peers
//   const conflict_list found = co_await client.list();
//   const agents::field_conflict& first = found.conflicts.at(0);
//   co_await or_throw(client.resolve(first.field, first.agent, first.ticket, 1));
//
// The node needs a agents::conflict_server. Make one call at a time, and only on the loop's thread.
#pragma once

#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/admin_client.hpp>
#include <phoenix/replication/field_conflict.hpp>
#include <phoenix/replication/result.hpp>

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication {

struct conflict_list {
    /// Long values and reasons are shortened (agents::conflict_server::text_bytes_max).
    std::vector<agents::field_conflict> conflicts;
    /// The number of conflicts that did not fit into the reply. They move up as the listed ones are resolved.
    std::uint64_t omitted = 0;
};

class conflict_client {
public:
    /// Throws errc::invalid_options.
    conflict_client(net::loop& owner, admin_options options) : admin_(owner, std::move(options)) {}

    /// Throws like admin client::connect(). The other functions throw errc::refused if the node has no fields.
    [[nodiscard]] net::task<> connect(net::endpoint where) { return admin_.connect(where); }

    /// Throws like admin client::ask(), and errc::unavailable with the reason if the node cannot list its conflicts.
    [[nodiscard]] net::task<conflict_list> list();

    /// Keeps the write with the index `write`, and discards the conflict's other writes. The outcome is `unknown` if
    /// the connection fails; the client must not be used again then. Throws codec::errc::limit_exceeded if the names
    /// do not fit into a frame.
    [[nodiscard]] net::task<result<>> resolve(std::string field, std::string agent, std::uint64_t ticket,
                                              std::uint32_t write);

private:
    admin_client admin_;
};

} // namespace phoenix::replication
