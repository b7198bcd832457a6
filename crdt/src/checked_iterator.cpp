#include <phoenix/crdt/detail/checked_iterator.hpp>

#include <phoenix/crdt/error.hpp>

namespace phoenix::crdt::detail {

void refuse_stale_iterator() {
    throw_error(errc::invalid_operation,
                "a collection has changed during a loop over it: use the editor's remove_if(), "
                "or collect the keys first, and change them after the loop");
}

} // namespace phoenix::crdt::detail
