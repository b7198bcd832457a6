#include <phoenix/replication/causal.hpp>

namespace phoenix::replication::causal {

crdt::causal_context dots_of(const crdt::version_vector& operations) {
    crdt::causal_context dots;
    for (const auto& [origin, number] : operations) {
        dots.insert(origin, 1, number);
    }
    return dots;
}

} // namespace phoenix::replication::causal
