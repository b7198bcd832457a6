// Defined here, so that only programs with keyspaces link this folder.
#include <phoenix/replication/client.hpp>
#include <phoenix/replication/node.hpp>

#include "keyspace/keyspace_clients.hpp"
#include "keyspace/keyspace_service.hpp"
#include "node/keyspace/keyspace_backup.hpp"
#include "node/node_impl.hpp"
#include "node/service_host.hpp"
#include "services/client/client_server.hpp"

#include <functional>
#include <memory>

namespace phoenix::replication {

keyspace& node::open_keyspace(const keyspace_options& layout) {
    if (services_->keyspaces == nullptr) {
        const auto added = std::make_shared<keyspace_service>(services_->options());
        services_->keep(added);
        services_->add_at_any_time(*added);
        services_->keyspaces = added.get();
        services_->visit_shards = std::bind_front(&keyspace_service::visit_shards, added.get());
    }
    keyspace& opened = services_->keyspaces->add_keyspace(layout);
    impl_->backups().keyspaces[layout.name] =
        std::make_unique<detail::keyspace_backup>(impl_->loop(), self().node, opened);
    // Clients reach the cells of fields only through the fields.
    if (!layout.name.starts_with(codec::client_subscribe::agent_fields)) {
        detail::clients_of(*impl_).add_keyspace(layout.name,
                                                std::make_unique<detail::keyspace_clients>(opened));
    }
    return opened;
}

void detail::client_access::accept(node& member, const keyspace& space, const object_type& type,
                                   placed_writer body, client_check check) {
    auto* const clients = dynamic_cast<detail::keyspace_clients*>(
        clients_of(*member.impl_).find_keyspace(space.options().name));
    if (clients == nullptr) {
        throw_error(errc::invalid_options, "accepting writes of clients: expected a keyspace of this node");
    }
    clients->accept(type, body, std::move(check));
}

} // namespace phoenix::replication
