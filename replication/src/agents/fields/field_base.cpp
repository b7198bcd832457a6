#include <phoenix/replication/detail/agents/field_base.hpp>

#include <phoenix/replication/error.hpp>

#include "agents/fields/tier_backend.hpp"

namespace phoenix::replication::agents {

std::vector<node_id> field_base::replicas() const {
    return any_slot().backend().replicas();
}

net::task<result<>> field_base::remove(const consistency_level& wanted, net::nanoseconds timeout) {
    return any_slot().remove(detail::removal_scope::field, wanted, timeout);
}

net::task<result<bool>> field_base::expire_after(std::chrono::microseconds time,
                                                 const consistency_level& wanted, net::nanoseconds timeout) {
    return any_slot().expire_after(time, wanted, timeout);
}

net::task<result<bool>> field_base::persist(const consistency_level& wanted, net::nanoseconds timeout) {
    return any_slot().expire_after(std::nullopt, wanted, timeout);
}

void field_base::throw_unbound() {
    throw_error(errc::invalid_options,
                "this field belongs to no agent: get the struct from node::open_agent()");
}

} // namespace phoenix::replication::agents
