#include <phoenix/codec/detail/generated/state.hpp>

#include <state_generated.h>

namespace phoenix::codec {

std::size_t listed_conflict::bytes() const noexcept {
    std::size_t sum = sizeof(wire::ListedConflict) + field.size() + agent.size() + reason.size();
    for (const conflicting_write& each : writes) {
        sum += sizeof(wire::ConflictingWrite) + each.value.size();
    }
    return sum;
}

} // namespace phoenix::codec
