#include <phoenix/replication/raft/state_machine.hpp>

namespace phoenix::replication::raft {

std::unique_ptr<draft> state_machine::begin_draft() const {
    return nullptr;
}

} // namespace phoenix::replication::raft
