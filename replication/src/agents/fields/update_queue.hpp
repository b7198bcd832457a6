// The updates of one consensus field that wait on this node, and the commits that they share.
//
//   waiting_update own(queue, change, deadline);
//   while (!own.can_proceed()) { ... co_await own.changed.wait(); }
//
// The first update of the queue builds a command for itself and for some of its successors. So the updates of a pending
// commit are always the front of the queue, and a field has one pending commit at a time. Each update keeps its own
// deadline, and can leave at any time without harm to the others.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/replication/raft/group.hpp>

#include <cstddef>
#include <cstdint>
#include <exception>
#include <list>
#include <memory>
#include <optional>
#include <vector>

namespace phoenix::replication::agents::detail {

class field_operation;
class waiting_update;

struct update_queue {
    /// In the order of their numbers.
    std::list<waiting_update*> waiting;
    std::uint64_t last_number = 0;
};

/// One attempt to commit the combined effect of several updates.
struct shared_commit {
    /// Proposes the command, and wakes the updates. Ends early once all of them have left.
    [[nodiscard]] static net::task<> run(std::shared_ptr<shared_commit> self, raft::group group,
                                         net::nanoseconds timeout);

    std::vector<std::byte> command;
    /// The latest deadline of the updates.
    net::monotonic_time deadline;
    /// The updates that still wait for the outcome.
    std::vector<waiting_update*> updates;
    net::event is_abandoned;
    std::optional<result<raft::receipt>> sent;
};

/// A place in the queue, owned by the coroutine of the update.
class waiting_update {
public:
    waiting_update(update_queue& queue, field_operation* operation, net::monotonic_time end);
    waiting_update(const waiting_update&) = delete;
    waiting_update& operator=(const waiting_update&) = delete;
    ~waiting_update();

    /// `thrown` is the exception of this update's function, if any.
    void join(std::shared_ptr<shared_commit> next, std::exception_ptr thrown = nullptr);

    /// True if this update's commit has ended, or if this update has to begin the next one.
    [[nodiscard]] bool can_proceed() const noexcept {
        return commit ? commit->sent.has_value() : position_ == queue_.waiting.begin();
    }

    field_operation* const change;
    const net::monotonic_time deadline;
    const std::uint64_t number;
    /// Set when can_proceed() may have become true.
    net::event changed;
    std::shared_ptr<shared_commit> commit;
    /// Counts only if the commit succeeds. Otherwise, the function has refused a value that the field never had.
    std::exception_ptr failure;

private:
    update_queue& queue_;
    const std::list<waiting_update*>::iterator position_;
};

} // namespace phoenix::replication::agents::detail
