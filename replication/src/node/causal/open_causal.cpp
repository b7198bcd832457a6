// Defined here, so that only programs with causal broadcast link this folder.
#include <phoenix/replication/causal.hpp>
#include <phoenix/replication/node.hpp>

#include "node/node_impl.hpp"
#include "node/service_host.hpp"
#include "services/causal/causal_service_impl.hpp"

#include <memory>

namespace phoenix::replication {

causal::causal_service& node::open_causal(const std::shared_ptr<causal::handler>& handler) {
    const node_options options = detail::with_memory_shares(services_->options());
    options.tuning.causal.validate();
    impl_->add_types(options, [](type_registry& types) { types.add<causal::detail::causal_log>(); });
    const auto added = std::make_shared<causal::detail::causal_service_impl>(impl_->loop(), impl_->data(),
                                                                             handler, options.tuning);
    admin_.add_service(added);
    // A stopping node still answers calls, and these may reach a token.
    impl_->run_while_stopping([&service = *added] { return service.keep_delivering(); });
    impl_->on_directory_read([&service = *added] { service.work(); });
    return *added;
}

} // namespace phoenix::replication
