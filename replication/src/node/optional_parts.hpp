// The parts of a node that exist only if its program uses them (docs/reference/building.md, "Optional parts").
//
// Each part is a library. One source file defines both its make_...() function and the public functions that use it.
// The node refers to make_...() weakly, so the linker takes that file only for a program that calls a public function.
// Otherwise, the address of make_...() is null.
//
// A node constructs its linked parts at its start, and not at their first use. A part that began later would not know
// the state of its peers: the first publish() would find no subscribers.
#pragma once

#include <phoenix/replication/error.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/protocol.hpp>

#include "services/presence/presence_protocol.hpp"

#include <memory>

namespace phoenix::replication {
class client_host;
class client_server;
class presence_service;
} // namespace phoenix::replication

namespace phoenix::replication::detail {

class node_impl;

struct optional_parts {
    /// The presence_service, or null. Shared with the handles of presence.hpp.
    std::shared_ptr<presence_protocol> rooms = {};
    /// The pubsub_service, or null.
    std::unique_ptr<protocol> channels = {};
    /// The client_server, or null.
    std::unique_ptr<protocol> clients = {};
};

/// Returns a part as its own type. The library of that part calls this.
template <class Part, class Base>
[[nodiscard]] Part& linked_part(Base* part) {
    auto* const found = dynamic_cast<Part*>(part);
    if (found == nullptr) {
        throw_error(
            errc::invalid_options,
            "expected an optional part of Phoenix that was linked together with phoenix::node, found one "
            "that was loaded later: use the part in the main program, too");
    }
    return *found;
}

[[nodiscard, gnu::weak]] std::shared_ptr<presence_protocol> make_presence(node_impl& core,
                                                                          const node_options& options);

/// A call of this function links presence.
[[nodiscard]] std::shared_ptr<presence_service> presence_of(const node_impl& core);

[[nodiscard, gnu::weak]] std::unique_ptr<protocol> make_pubsub(node_impl& core, const node_options& options);

[[nodiscard, gnu::weak]] std::unique_ptr<protocol> make_clients(node_impl& core, client_host& host,
                                                                const node_options& options);

/// A call of this function links the server for clients.
[[nodiscard]] client_server& clients_of(const node_impl& core);

} // namespace phoenix::replication::detail
