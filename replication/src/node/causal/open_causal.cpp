// Defined here, so that only programs with causal broadcast link this folder.
#include <phoenix/replication/causal.hpp>
#include <phoenix/replication/node.hpp>

#include "node/service_host.hpp"

#include <memory>

namespace phoenix::replication {

causal::causal_service& node::open_causal(const std::shared_ptr<causal::handler>& handler) {
    services_->keep(handler);
    const auto added =
        std::make_shared<causal::causal_service>(*handler, services_->options().tuning.causal,
                                                 services_->options().tuning.delta.frames.frame_bytes_max);
    admin_.add_service(added);
    return *added;
}

} // namespace phoenix::replication
