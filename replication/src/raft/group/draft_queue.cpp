#include "raft/group/draft_queue.hpp"

#include "raft/group/entry_checks.hpp"

#include <algorithm>
#include <chrono>
#include <exception>
#include <utility>

namespace phoenix::replication::raft {

namespace {

/// A draft grows, and makes the leader run each command twice. But the next one must wait for a commit.
constexpr std::chrono::seconds draft_lifetime(1);

/// True if an entry can do more to the state than advance its time.
[[nodiscard]] bool affects_draft(entry_kind kind) noexcept {
    return kind >= first_group_kind && kind != time_entry && kind != save_entry && kind != state_report_entry;
}

[[nodiscard]] bool changes_state_after(const entry_log& log, log_index known) {
    log_index index = log.last();
    while (index > std::max(known, log.base()) && !affects_draft(log.at(index).kind)) {
        index = index.previous();
    }
    return index > known;
}

} // namespace

bool draft_queue::needs_draft(const proposal& offered) const {
    return is_command(offered.kind) &&
           state_.machine().needs_draft(operation::decode(offered.kind, offered.data.bytes()).data);
}

bool draft_queue::hold(const consensus& core, const member_id& from, const proposal& offered) {
    if (core.leading() == nullptr) {
        return false;
    }
    follow_term(core);
    // A command must not overtake the waiting ones, nor change the state behind the back of a draft. Other entries that
    // affect the state wait, too: the first command needs an applied log, and they would keep postponing that.
    const bool must_wait = is_command(offered.kind)
                               ? draft_ || !commands_.empty() || needs_draft(offered)
                               : !commands_.empty() && affects_draft(offered.kind) && !is_full();
    if (!must_wait || (from != core.self() && !core.log().members().has(from))) {
        return false;
    }
    (is_command(offered.kind) ? commands_ : others_).push_back({from, offered});
    bytes_ += sizeof(held_proposal) + offered.data.size();
    return true;
}

draft_queue::held_proposal draft_queue::take(std::list<held_proposal>& from) {
    held_proposal first = std::move(from.front());
    from.pop_front();
    bytes_ -= sizeof(held_proposal) + first.offered.data.size();
    return first;
}

bool draft_queue::is_ready(const consensus& core) const {
    // The core would refuse commands while too much is uncommitted, and accept those that are released later. A pipeline
    // would then repeat all its commands because of the gap, and could lose the first ones again in each attempt.
    return !commands_.empty() && core.log().uncommitted_bytes() < bytes_max_ &&
           (draft_ || !needs_draft(commands_.front().offered) ||
            !changes_state_after(core.log(), state_.index()));
}

void draft_queue::release(consensus& core) {
    follow_term(core);
    if (draft_ && (loop_.now() >= draft_ends_ || changes_state_after(core.log(), drafted_))) {
        end_draft();
    }
    const std::size_t waiting = commands_.size();
    while (is_ready(core) && budget_.admit(ticket_, loop_.statistics().turns)) {
        const net::monotonic_time began = loop_.backend().now();
        release_command(core);
        budget_.spend(loop_.backend().now() - began);
    }
    // Commands go first, so that a stream of fences cannot keep a draft from beginning.
    while (commands_.size() < waiting && !others_.empty()) {
        append(core, take(others_));
        end_draft();
    }
    drafted_ = core.log().last();
}

void draft_queue::release_command(consensus& core) {
    if (!draft_ && needs_draft(commands_.front().offered)) {
        draft_ = state_.machine().begin_draft();
        draft_ends_ = net::later(loop_.now(), draft_lifetime);
    }
    held_proposal next = take(commands_);
    operation proposed = operation::decode(next.offered.kind, next.offered.data.bytes());
    std::vector<std::vector<std::byte>> prepared;
    // A command that will be skipped is appended, too, since its sender learns the outcome from the log.
    if (draft_ && state_.will_execute(proposed, sessions_[proposed.id.session])) {
        prepared = prepare({core.log().last().next(), core.leading()->time(loop_.now()), proposed.data});
    }
    // If the core refuses one of these, it refuses the command for the same reason.
    for (std::size_t index = 0; index + 1 < prepared.size(); ++index) {
        core.propose(loop_.now(), {0, preamble_entry, shared_bytes::copy_of(prepared[index])});
    }
    if (!prepared.empty()) {
        proposed.data = prepared.back();
        next.offered.data = shared_bytes::copy_of(proposed.encode());
    }
    // After a refusal, the draft includes a command that the log lacks, and would prepare later ones for the wrong
    // state.
    if (!append(core, std::move(next))) {
        end_draft();
    }
}

std::vector<std::vector<std::byte>> draft_queue::prepare(const command& next) {
    const auto is_valid = [this](const std::vector<std::byte>& data) {
        return data.size() <= command_bytes_max && find_defect(state_.machine(), data).empty();
    };
    try {
        std::vector<std::vector<std::byte>> made = draft_->prepare(next);
        if (!std::ranges::all_of(made, is_valid)) {
            made.clear();
            end_draft();
        } else if (!draft_->is_exact()) {
            end_draft();
        }
        return made;
    } catch (const std::exception&) {
        end_draft();
        return {};
    }
}

bool draft_queue::append(consensus& core, held_proposal next) {
    const log_index last = core.log().last();
    if (next.from == core.self()) {
        core.propose(loop_.now(), next.offered);
    } else {
        core.step(loop_.now(), {next.from, core.self(), term_, std::move(next.offered)});
    }
    return core.log().last() > last;
}

void draft_queue::follow_term(const consensus& core) noexcept {
    if (std::exchange(term_, core.vote().term) != core.vote().term || core.leading() == nullptr) {
        clear();
    }
}

void draft_queue::end_draft() noexcept {
    draft_.reset();
    sessions_.clear();
}

void draft_queue::clear() noexcept {
    end_draft();
    commands_.clear();
    others_.clear();
    bytes_ = 0;
}

} // namespace phoenix::replication::raft
