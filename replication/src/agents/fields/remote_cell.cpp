#include "agents/fields/remote_cell.hpp"

#include <phoenix/net/event.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include "agents/fields/field_cell.hpp"
#include "base/failure.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

namespace phoenix::replication::agents::detail {

namespace {

constexpr net::nanoseconds loan_poll = std::chrono::milliseconds(1);
constexpr net::nanoseconds loan_turn_min = std::chrono::milliseconds(200);
constexpr std::size_t changes_per_loan = 256;

} // namespace

// --- Reads.

std::unique_ptr<unpacked_object> remote_cell::decode(encoded_view state, encoded_view start) const {
    std::unique_ptr<unpacked_object> made = field_.stored->create(cell_.key());
    made->read_packed(state, start);
    return made;
}

net::task<result<cell_report>> remote_cell::ask(cell_request request, consistency_level wanted,
                                                causal_token awaited, net::monotonic_time deadline) {
    if (context_.loop.now() < required_until_) {
        awaited.merge(required_);
    }
    request.known = version_;
    for (;; request.known = cell_version()) {
        request.type = context_.store.version_of(*field_.stored);
        const encoded_state argument = crdt::encode(request);
        const raw_options extras{.token = &awaited, .preferred = version_.copy.node};
        const auto reply =
            co_await cell_.home().call(context_.server.operations().fetch, operation_kind::query, cell_.key(),
                                       argument, wanted, deadline, extras);
        result<cell_report> found = decode_reply<cell_report>(reply);
        const cell_report& report = found.value;
        if (!found) {
            co_return result<>::rejected(found.error, found.reason);
        }
        if (report.is_busy || version_.is_later_than(report.version)) {
            co_return found;
        }
        if (!version_.has_state_of(report.version)) {
            if (report.state.empty() && report.version.change != 0) {
                if (!request.known.has_state_of(report.version)) {
                    co_return result<>::rejected(errc::protocol_violation,
                                                 "expected the field's state in the replica's answer");
                }
                continue; // a concurrent answer has replaced the state that this request has named
            }
            try {
                object_ = report.state.empty()
                              ? nullptr
                              : decode(in_latest_version(*field_.stored, report.type, report.state));
            } catch (const std::exception& e) {
                co_return result<>::rejected(errc::schema_mismatch, e.what());
            }
            ++revision_;
        }
        version_ = report.version;
        token_ = std::move(awaited);
        has_disk_ = report.has_disk;
        observe_stamp(context_.store, report.stamp);
        co_return found;
    }
}

net::task<result<>> remote_cell::fetch(consistency_level wanted, causal_token awaited,
                                       net::monotonic_time deadline) {
    const cell_request request;
    co_return co_await ask(request, wanted, std::move(awaited), deadline);
}

void remote_cell::insist_on_token(net::monotonic_time end) {
    required_ = token_;
    required_until_ = std::max(required_until_, end);
}

// --- The callers of changes.

void remote_cell::waiting_change::end(const result<write_receipt>& found) {
    step = nullptr;
    status = found;
    has_ended.set();
}

net::task<result<write_receipt>> remote_cell::change(std::function<void()> step,
                                                     net::monotonic_time deadline) {
    if (context_.tasks == nullptr) {
        throw refusal(errc::not_ready, "this node is not running: await node::run() beside this task");
    }
    const std::shared_ptr<waiting_change> own = waiting_.emplace_back(std::make_shared<waiting_change>());
    own->deadline = deadline;
    own->step = std::move(step);
    if (!std::exchange(is_running_, true)) {
        context_.tasks->spawn(run(context_.slots.at(cell_.key()).lock(), this));
    }
    const scope_exit leave([&own] { own->step = nullptr; });
    net::event_timer timer(context_.loop, own->has_ended);
    timer.set(deadline);
    co_await own->has_ended.wait();
    if (own->failure) {
        std::rethrow_exception(own->failure);
    }
    if (!own->step) {
        co_return std::move(own->status);
    }
    if (own->is_sent) {
        co_return result<>::unknown(errc::interrupted, "the replica has not confirmed the update in time");
    }
    co_return result<>::rejected(errc::unavailable,
                                 fmt::format("no replica has accepted the update in time; replicas: {}",
                                             fmt::join(cell_.home().replicas(), ", ")));
}

// --- Loans.

net::task<> remote_cell::run([[maybe_unused]] std::shared_ptr<field_slot> slot, remote_cell* self) {
    std::string failure;
    const scope_exit at_end([self, &failure] {
        self->is_running_ = false;
        for (const auto& each : std::exchange(self->waiting_, {})) {
            if (each->step) {
                each->end(result<>{each->is_sent ? outcome::unknown : outcome::rejected, errc::interrupted,
                                   failure.empty() ? "this node is stopping" : failure});
            }
        }
    });
    while (failure.empty()) {
        const net::monotonic_time now = self->context_.loop.now();
        self->waiting_.remove_if([now](const auto& each) { return !each->step || each->deadline <= now; });
        if (self->waiting_.empty()) {
            break;
        }
        if (self->cell_.is_changed_here()) {
            failure = co_await failure_of(self->change_here());
            continue;
        }
        // The limit frees the slot even if callers without a timeout are cancelled.
        const net::monotonic_time deadline =
            std::ranges::max(self->waiting_, {}, &waiting_change::deadline)->deadline;
        failure = co_await failure_of(
            self->borrow_and_commit(std::min(deadline, net::later(now, std::chrono::minutes(1)))));
    }
}

net::task<> remote_cell::change_here() {
    if (context_.server.is_reserved(cell_.key())) {
        co_await net::sleep_for(loan_poll);
        co_return;
    }
    const change_list changes = run_steps();
    const auto applied = result<write_receipt>::ok(cell_.home().receipt());
    for (const auto& each : changes) {
        each->end(applied);
    }
}

net::task<> remote_cell::borrow_and_commit(net::monotonic_time deadline) {
    const net::monotonic_time began = context_.loop.now();
    const scope_exit at_end([this, began] { attempt_time_ = context_.loop.now() - began; });
    const net::nanoseconds turn = loan_turn_min + 2 * attempt_time_;
    const cell_request request{.borrower = context_.store.self().node,
                               .turn_us = static_cast<std::uint64_t>(turn / std::chrono::microseconds(1))};
    // The lender must have the changes that were made in this node's copy, if there is one.
    causal_token written = cell_.home().receipt().token.value_or(causal_token());
    const result<cell_report> loan = co_await ask(request, consistency_level::local, written, deadline);
    if (!loan && context_.loop.now() < deadline) {
        for (const auto& each : waiting_) {
            each->end(result<>(loan));
        }
    }
    if (!loan || loan.value.is_busy || !version_.has_state_of(loan.value.version)) {
        co_await net::sleep_for(loan_poll);
        co_return;
    }

    const write_receipt seen{version_.copy.node, token_};
    prepare_draft(loan.value);
    change_list changes;
    cell_.with_draft(*draft_, [&] { changes = run_steps(); });
    const cell_commit commit = take_delta(loan.value);
    if (commit.delta.empty()) {
        for (const auto& each : changes) {
            each->end(result<write_receipt>::ok(seen));
        }
    }
    const encoded_state argument = crdt::encode(commit);
    const raw_options extras{.token = &written, .preferred = seen.replica};
    const net::monotonic_time end = std::max(deadline, net::later(context_.loop.now(), turn));
    // The draft has refused to grow if the replica's memory is full.
    const auto reply =
        co_await cell_.home().call(context_.server.operations().commit, operation_kind::shrink, cell_.key(),
                                   argument, consistency_level::local, end, extras);
    if (commit.delta.empty()) {
        co_return;
    }
    const result<cell_version> after = decode_reply<cell_version>(reply);
    result<write_receipt> status(after, {seen.replica});
    if (after) {
        status.value.token = token_ = std::move(written);
        note_commit(commit, after.value);
    }
    for (const auto& each : changes) {
        if (after.outcome == outcome::rejected &&
            (after.error == errc::conflict || after.error == errc::unavailable)) {
            each->is_sent = false;
            each->failure = nullptr;
        } else {
            each->end(status);
        }
    }
}

void remote_cell::prepare_draft(const cell_report& loan) {
    const object_store& own = context_.store;
    if (!std::exchange(draft_version_, {}).has_state_of(loan.version) || draft_ == nullptr) {
        crdt::byte_writer state;
        if (object_ != nullptr) {
            object_->write_state(state);
        } else {
            field_.stored->create({})->write_state(state);
        }
        draft_ = std::make_unique<object_store>(own.types(), loan.version.copy, own.options());
        draft_->limit_values(own.value_limit().bytes_max);
        draft_->restore(decode(state.bytes(), view_of(loan.start)));
    }
    draft_->select_versions([](std::uint64_t /*type*/) { return node_id(); },
                            [&own](const object_type& type) { return own.version_of(type) != type.id(); });
    draft_->set_wall_time(loan.cluster_time);
    draft_->limit_stamps(loan.stamp.wall_us);
    draft_->timestamps().restore(loan.stamp);
    draft_->set_disk_full(loan.is_disk_full);
    draft_->set_exceeded_share(loan.is_memory_full ? 1 : 0);
}

remote_cell::change_list remote_cell::run_steps() {
    change_list changes;
    for (auto next = waiting_.begin(); next != waiting_.end() && changes.size() < changes_per_loan; ++next) {
        waiting_change& change = **next;
        if (!change.step || change.deadline <= context_.loop.now()) {
            continue;
        }
        changes.push_back(*next);
        change.is_sent = true;
        try {
            cell_.refresh();
            change.step();
        } catch (...) {
            change.failure = std::current_exception();
        }
    }
    return changes;
}

cell_commit remote_cell::take_delta(const cell_report& loan) {
    cell_commit commit{.borrower = context_.store.self().node,
                       .base = loan.version,
                       .start = loan.start,
                       .cluster_time = loan.cluster_time,
                       .type = draft_->version_of(*field_.stored),
                       .stamp = draft_->stamp()};
    for (stored_object* const changed : draft_->sorted_pending()) {
        if (field_.cells->has_delta(*changed)) {
            crdt::byte_writer out;
            commit.type = draft_->write_pending(*changed, out);
            commit.delta = text_of(out.bytes());
        }
        draft_->settle(*changed);
    }
    draft_->sweep_pending();
    while (draft_->reclaimer().free_some()) {
    }
    return commit;
}

void remote_cell::note_commit(const cell_commit& sent, const cell_version& after) {
    draft_version_ = after;
    if (version_.is_later_than(after)) {
        return;
    }
    if (object_ != nullptr && version_.has_state_of(sent.base)) {
        object_->absorb(*decode(in_latest_version(*field_.stored, sent.type, sent.delta)), nullptr);
    } else {
        object_ = draft_->at(0).clone();
    }
    version_ = after;
    ++revision_;
}

} // namespace phoenix::replication::agents::detail
