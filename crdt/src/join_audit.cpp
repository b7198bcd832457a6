#include <phoenix/crdt/detail/join_audit.hpp>

namespace phoenix::crdt::detail {

constinit thread_local join_audit* join_audit::current = nullptr;

} // namespace phoenix::crdt::detail
