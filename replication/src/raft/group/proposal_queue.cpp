#include "raft/group/proposal_queue.hpp"

#include <phoenix/config.hpp>

#include <algorithm>
#include <utility>

namespace phoenix::replication::raft {

proposal_queue::proposal_queue(net::loop& owner, const raft_options& options)
    : loop_(owner), options_(options), proposal_base_(owner.random() / 2) {
    choose_session();
}

void proposal_queue::choose_session() {
    session_ = loop_.random() | 1;
    is_open_ = false;
    session_due_ = {};
}

void proposal_queue::add(waiting_operation& added) {
    waiting_.push_back(&added);
    added.id = {session_, ++last_number_};
    ++count_;
}

waiting_operation* proposal_queue::find(std::uint64_t number) const noexcept {
    const std::uint64_t first = first_number();
    return number >= first && number <= last_number_ ? waiting_[number - first] : nullptr;
}

void proposal_queue::erase(std::uint64_t number) noexcept {
    waiting_[number - first_number()] = nullptr;
    --count_;
    while (!waiting_.empty() && waiting_.front() == nullptr) {
        waiting_.pop_front();
    }
}

bool proposal_queue::remove(waiting_operation& gone) {
    if (find(gone.id.number) == nullptr) {
        return false;
    }
    erase(gone.id.number);
    set_in_flight(gone, false);
    if (gone.is_in_doubt() && gone.copies > 0) {
        // The caller of a cancelled operation never learns its id, so the group need not keep the fence's verdict.
        const bool is_kept = gone.result.has_value();
        add(fences_.try_emplace(last_number_ + 1, gone.id, is_kept, loop_.now()).first->second.operation);
    }
    return true;
}

void proposal_queue::end(waiting_operation& which, result<receipt> found) {
    which.result = std::move(found);
    which.done.set();
    remove(which);
}

std::uint64_t proposal_queue::settled_before() const noexcept {
    std::uint64_t lowest = first_number();
    // An abandoned operation is unsettled until its fence is applied. If the group forgot its result earlier, the fence
    // could no longer tell whether it was applied.
    for (const auto& [number, each] : fences_) {
        lowest = std::min(lowest, each.settles);
    }
    return lowest;
}

// --- Proposing.

void proposal_queue::submit(consensus& to) {
    const net::monotonic_time now = loop_.now();
    if (now < next_due()) {
        return;
    }
    if (!is_open_) {
        propose_session(begin_session_entry, to);
        session_due_ = net::later(now, 2 * options_.election_timeout);
        return;
    }
    if (now >= retry_due_) {
        submitted_ = 0;
        retry_due_ = net::no_deadline;
    }
    const std::uint64_t settled = settled_before();
    // Links and the leader accept a limited number of bytes at once. Further operations wait until earlier ones end.
    const std::size_t window_bytes =
        to.leading() != nullptr ? options_.uncommitted_bytes_max : options_.forwarded_bytes_max;
    if (submitted_ == 0) {
        for (waiting_operation* const each : waiting_) {
            if (each != nullptr) {
                set_in_flight(*each, each->is_in_flight && now < each->due);
            }
        }
        // Fences go first, since the commands that fill the window may be unable to proceed without them.
        for (auto& [number, each] : fences_) {
            if (now >= each.operation.due) {
                propose(each.operation, settled, to);
            }
        }
    }
    const auto unseen =
        static_cast<std::ptrdiff_t>(std::min<std::uint64_t>(last_number_ - submitted_, waiting_.size()));
    for (auto next = waiting_.end() - unseen; next != waiting_.end(); ++next) {
        if (*next == nullptr) {
            continue;
        }
        waiting_operation& each = **next;
        if (now >= each.due) {
            is_window_full_ = bytes_in_flight_ >= window_bytes;
            if (is_window_full_) {
                submitted_ = each.id.number - 1;
                // Schedule a retry, since operations after this one may have been sent earlier and lost.
                retry_due_ = std::min(retry_due_, net::later(now, 4 * options_.election_timeout));
                return;
            }
            propose(each, settled, to);
        }
        retry_due_ = std::min(retry_due_, each.due);
    }
    submitted_ = last_number_;
}

void proposal_queue::propose(waiting_operation& which, std::uint64_t settled, consensus& to) {
    const net::monotonic_time now = loop_.now();
    PHOENIX_ASSERT(settled <= which.id.number, "the group forgets no result that is still awaited", settled,
                   which.id.number);
    set_in_flight(which, true);
    // While any copy may be applied, the operation stays in its session. Another session would not know the duplicate.
    if (which.copies++ == 0) {
        which.id.session = session_;
    }
    const std::uint64_t predecessor = which.predecessor >= settled ? which.predecessor : 0;
    const entry_kind kind = predecessor != 0 ? chained_command_entry : which.kind;
    head_.clear();
    operation{which.id, settled, {}, predecessor, attempt_}.write_head(head_);
    to.propose(now,
               {proposal_base_ + which.id.number, kind, shared_bytes::copy_of(head_.bytes(), which.data)});
    // A lost connection or a new leader triggers an immediate retry. The only other cause of a lost message is an
    // overloaded link, and early retries would add to its load. So the delay starts long, and doubles with each copy.
    const unsigned doublings = std::min(which.copies + 2, 8U);
    which.due = to.leading() != nullptr ? net::no_deadline
                                        : net::later(now, (1U << doublings) * 2 * options_.election_timeout);
}

void proposal_queue::propose_session(entry_kind kind, consensus& to) {
    crdt::byte_writer data;
    data.write_fixed64(session_);
    to.propose(loop_.now(), {proposal_base_, kind, shared_bytes::copy_of(data.bytes())});
}

void proposal_queue::end_session(consensus& to) {
    if (is_open_ && waiting_.empty()) {
        propose_session(end_session_entry, to);
        choose_session();
    }
}

void proposal_queue::set_in_flight(waiting_operation& which, bool is_in_flight) noexcept {
    if (std::exchange(which.is_in_flight, is_in_flight) != is_in_flight) {
        bytes_in_flight_ =
            is_in_flight ? bytes_in_flight_ + which.data.size() : bytes_in_flight_ - which.data.size();
        is_window_full_ = is_window_full_ && is_in_flight;
    }
}

void proposal_queue::set_due(waiting_operation& which, net::monotonic_time due) noexcept {
    which.due = due;
    retry_due_ = std::min(retry_due_, due);
}

void proposal_queue::retry() noexcept {
    ++attempt_;
    session_due_ = {};
    for (waiting_operation* const each : waiting_) {
        if (each != nullptr) {
            set_due(*each, loop_.now());
        }
    }
}

// --- Outcomes.

void proposal_queue::refused(const proposal_refused& which) {
    const bool is_busy = which.why == refusal::too_much;
    const net::monotonic_time due =
        net::later(loop_.now(), is_busy ? options_.heartbeat_interval() : options_.heartbeat_interval() / 4);
    if (which.id == proposal_base_) {
        session_due_ = std::min(session_due_, due);
    } else if (waiting_operation* const found = find(which.id - proposal_base_);
               found != nullptr && found->copies > 0) {
        waiting_operation& own = *found;
        set_due(own, due);
        --own.copies;
        if (which.why == refusal::invalid_command && own.kind == command_entry) {
            end(own, own.abandoned(errc::invalid_request, std::string(to_string(which.why))));
        }
    }
}

void proposal_queue::applied(const operation_effect& effect) {
    waiting_operation* const waiter = count_ > 0 ? find(effect.id.number) : nullptr;
    if (waiter == nullptr || waiter->id != effect.id) {
        return;
    }
    if (effect.what == operation_effect::kind::early) {
        // All commands behind a gap are skipped. The first one causes a retry, which also covers the others.
        if (effect.attempt == attempt_) {
            retry();
        }
        return;
    }
    waiting_operation& own = *waiter;
    set_in_flight(own, false);
    if (effect.what == operation_effect::kind::expired) {
        // The group has ended the session to make room for others.
        if (effect.id.session == session_) {
            choose_session();
        }
        // With further copies, the outcome is unknown: one of them may have been applied before the session ended.
        if (own.copies == 1) {
            // The only copy had no effect, so the operation can be proposed in the new session.
            own.copies = 0;
            set_due(own, loop_.now());
            return;
        }
    }
    if (const auto fence = fences_.find(own.id.number); fence != fences_.end()) {
        erase(own.id.number);
        fences_.erase(fence);
        return;
    }
    end(own, effect.to_result());
}

void proposal_queue::give_up(net::monotonic_time began, const std::string& reason) {
    for (std::uint64_t number = first_number(); number <= last_number_; ++number) {
        waiting_operation* const each = find(number);
        if (each != nullptr && each->began <= began && !fences_.contains(number)) {
            end(*each, each->abandoned(errc::unavailable, reason));
        }
    }
}

net::monotonic_time proposal_queue::next_due() const noexcept {
    if (waiting_.empty()) {
        return net::no_deadline;
    }
    if (!is_open_) {
        return session_due_;
    }
    return submitted_ < last_number_ && !is_window_full_ ? net::monotonic_time() : retry_due_;
}

net::monotonic_time proposal_queue::oldest() const noexcept {
    const auto first = std::ranges::find_if(waiting_, [this](const waiting_operation* each) {
        return each != nullptr && !fences_.contains(each->id.number);
    });
    return first == waiting_.end() ? net::no_deadline : (*first)->began;
}

} // namespace phoenix::replication::raft
