#include <phoenix/replication/detail/agents/field_base.hpp>

#include <phoenix/replication/error.hpp>

#include "agents/fields/tier_backend.hpp"

namespace phoenix::replication::agents {

namespace {

[[nodiscard]] net::task<result<>> resolve_update(raft::kv agreed, raft::operation_id which,
                                                 call_options options) {
    if (which == raft::operation_id()) {
        co_return result<>::unknown(
            errc::invalid_request,
            "resolving an update: expected an id, which only a consensus field returns");
    }
    co_return co_await agreed.resolve(which, options);
}

} // namespace

std::vector<node_id> field_base::replicas() const {
    return any_slot().backend().replicas();
}

net::task<result<raft::operation_id>> field_base::remove(const call_options& options) {
    return detail::keep_open(opened().slot, any_slot().remove(options));
}

net::task<result<bool>> field_base::expire_after(std::chrono::microseconds time,
                                                 const call_options& options) {
    return detail::keep_open(opened().slot, any_slot().expire_after(time, options));
}

net::task<result<bool>> field_base::persist(const call_options& options) {
    return detail::keep_open(opened().slot, any_slot().expire_after(std::nullopt, options));
}

net::task<result<>> field_base::resolve(raft::operation_id which, const call_options& options) {
    return resolve_update(any_slot().context().agreed, which, options);
}

void field_base::throw_unbound() {
    throw_error(errc::invalid_options,
                "this field belongs to no agent: get the struct from node::open_agent()");
}

} // namespace phoenix::replication::agents
