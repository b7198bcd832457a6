// Defined here, so that only programs with keyspaces link this folder.
#include <phoenix/replication/detail/service_host.hpp>
#include <phoenix/replication/keyspace/placement_service.hpp>
#include <phoenix/replication/node.hpp>

#include <memory>

namespace phoenix::replication {

placement::keyspace& node::open_keyspace(const placement::space_options& layout) {
    if (services_->keyspaces == nullptr) {
        const auto added = std::make_shared<placement::placement_service>(options().placement);
        services_->keep(added);
        services_->add_at_any_time(*added);
        services_->keyspaces = added.get();
    }
    return services_->keyspaces->add_space(layout);
}

} // namespace phoenix::replication
