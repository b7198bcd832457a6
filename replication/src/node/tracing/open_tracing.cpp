// Defined here, so that only programs with tracing link this folder: see node/optional_parts.hpp.
#include <phoenix/replication/node.hpp>

#include "node/node_impl.hpp"
#include "services/tracing/shard_tracing.hpp"

#include <memory>
#include <utility>

namespace phoenix::replication {

std::unique_ptr<detail::write_tracing> detail::make_tracing(const write_tracing::shard_parts& given) {
    return std::make_unique<shard_tracing>(given);
}

subscription node::on_trace(std::function<void(const trace_event&)> hook) {
    return detail::linked_part<detail::shard_tracing>(&impl_->data().tracing()).subscribe(std::move(hook));
}

void node::trace(const trace_context& context, const std::function<void()>& change) {
    detail::linked_part<detail::shard_tracing>(&impl_->data().tracing()).trace(context, change);
}

} // namespace phoenix::replication
