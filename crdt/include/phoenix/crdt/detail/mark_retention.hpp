// The time for which a log keeps the marks of its trimmed entries, although no replica needs them any more.
//
//   mark_retention retention{.now = now, .length = 30 * day};
//   const mark_retention::scope keeping(retention);
//   auto delta = collect(orders, stable, here);         // retention.next_due says when to collect again
//
// A reader needs a mark to learn of a gap. So a collection first writes the time into the mark, and a later one
// releases it, which is a write, too. Any collection drops a released mark. The time thus outlasts restarts, and the
// copies of subscribers follow their node without a clock. Outside of a scope, a mark without a time is dropped at
// once.
#pragma once

#include <cstdint>
#include <limits>
#include <utility>

namespace phoenix::crdt::detail {

/// An append_log, or a type that contains one. It declares `static constexpr bool has_marks = true`.
template <class T>
concept keeps_marks = T::has_marks;

struct mark_retention {
    static constexpr std::uint64_t forever = std::numeric_limits<std::uint64_t>::max();

    /// Applies a retention to the collections that this thread makes. A scope must not span a suspension.
    class scope {
    public:
        explicit scope(mark_retention& retention) noexcept : outer_(std::exchange(current, &retention)) {}

        scope(const scope&) = delete;
        scope& operator=(const scope&) = delete;

        ~scope() { current = outer_; }

    private:
        mark_retention* outer_;
    };

    /// In seconds. With the length `forever`, marks stay as they are.
    std::uint64_t now = 0;
    std::uint64_t length = forever;

    /// The result: the earliest time at which a mark that was kept can be released.
    std::uint64_t next_due = forever;

    /// A log may be inside a user's type, which could not pass a retention on.
    static constinit thread_local mark_retention* current;
};

} // namespace phoenix::crdt::detail
