// Defined here, so that only programs with clients link this folder: see node/optional_parts.hpp.
#include <phoenix/replication/agents/accept_clients.hpp>
#include <phoenix/replication/client.hpp>
#include <phoenix/replication/node.hpp>

#include "node/node_impl.hpp"
#include "services/client/client_server.hpp"

#include <memory>
#include <utility>

namespace phoenix::replication {

std::unique_ptr<protocol> detail::make_clients(node_impl& core, client_host& host,
                                               const node_options& options) {
    return std::make_unique<client_server>(core.data().objects(), host, options.tuning.delta.frames,
                                           options.clients.client_bytes_max);
}

client_server& detail::clients_of(const node_impl& core) {
    return linked_part<client_server>(core.parts().clients.get());
}

void accept_client_reads(node& member) {
    // The call has linked make_clients(), so the node has its server already, unless this library was loaded later.
    static_cast<void>(detail::clients_of(detail::node_access::impl(member)));
}

void node::set_client_handler(const object_type& type,
                              std::function<void(const codec::client_write&)> handler) {
    detail::clients_of(*impl_).set_handler(type, std::move(handler));
}

} // namespace phoenix::replication
