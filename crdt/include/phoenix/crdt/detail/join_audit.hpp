// A search for wrong joins inside a resettable. Its value is neither encoded nor compared, so replicas that have the
// same writes would never notice that they show different values.
//
//   join_audit audit;
//   write_content(out, state);               // or takes a slice; each resettable in the state joins its writes anew
//   if (audit.has_failed) { ... }
//
// All replicas join anew in the same order. So if two of them differ, the audit fails for at least one.
#pragma once

#include <cstddef>
#include <utility>

namespace phoenix::crdt::detail {

/// Applies to this thread while it exists, and must not span a suspension.
class join_audit {
public:
    join_audit() noexcept : outer_(std::exchange(current, this)) {}

    join_audit(const join_audit&) = delete;
    join_audit& operator=(const join_audit&) = delete;

    ~join_audit() { current = outer_; }

    /// The number of writes that were joined anew.
    std::size_t writes = 0;
    bool has_failed = false;

    /// A resettable may lie inside the user's own types, which could not pass an audit on.
    static constinit thread_local join_audit* current;

private:
    join_audit* outer_;
};

} // namespace phoenix::crdt::detail
