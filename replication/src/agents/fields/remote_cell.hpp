// A cell whose shard this node does not serve: the state that a replica has reported last, and the changes that wait.
//
// The function of an update cannot be sent to another node. So this node borrows the cell: it gets the state with the
// identity of the replica's copy, runs all waiting changes on a draft with that identity, and sends back the delta. The
// replica applies the delta as its own write (cell_server.hpp). If it refuses, the changes run again on a new draft.
//
// A replica's own changes wait here, too, behind earlier ones or while the cell is reserved for another node.
#pragma once

#include <phoenix/net/event.hpp>

#include "agents/fields/cell_home.hpp"

#include <exception>
#include <functional>
#include <list>
#include <memory>

namespace phoenix::replication::agents::detail {

class field_cell;

class remote_cell {
public:
    remote_cell(field_context& context, const field_definition& field, field_cell& cell) noexcept
        : context_(context), field_(field), cell_(cell) {}

    /// Returns the last known state; null if the replica had none. Valid until the caller is suspended.
    [[nodiscard]] const stored_object* object() const noexcept { return object_.get(); }

    /// A number that grows whenever object() changes.
    [[nodiscard]] std::uint64_t revision() const noexcept { return revision_; }

    /// These two describe the replica's last answer.
    [[nodiscard]] const causal_token& token() const noexcept { return token_; }

    [[nodiscard]] bool has_disk() const noexcept { return has_disk_; }

    /// Updates object(), from a replica that has met the level and reached `awaited`.
    [[nodiscard]] net::task<result<>> fetch(consistency_level wanted, causal_token awaited,
                                            net::monotonic_time deadline);

    /// Until `end`, uses only replicas that have everything that token() names now.
    void insist_on_token(net::monotonic_time end);

    /// True if no change waits.
    [[nodiscard]] bool is_idle() const noexcept { return !is_running_; }

    /// See field_cell::change().
    [[nodiscard]] net::task<result<write_receipt>> change(std::function<void()> step,
                                                          net::monotonic_time deadline);

private:
    struct waiting_change {
        /// Empty once the change has ended, or its caller has left.
        std::function<void()> step;
        net::monotonic_time deadline;
        /// True while the replica may be applying the step's effect.
        bool is_sent = false;
        std::exception_ptr failure;
        result<write_receipt> status;
        net::event has_ended;

        void end(const result<write_receipt>& found);
    };

    using change_list = std::list<std::shared_ptr<waiting_change>>;

    /// Works until no change waits. `slot` owns `self`.
    [[nodiscard]] static net::task<> run(std::shared_ptr<field_slot> slot, remote_cell* self);
    /// These two make one attempt to carry out the first waiting changes.
    [[nodiscard]] net::task<> change_here();
    [[nodiscard]] net::task<> borrow_and_commit(net::monotonic_time deadline);

    /// Asks a replica, and takes over its state unless object() is a later one.
    [[nodiscard]] net::task<result<cell_report>> ask(cell_request request, consistency_level wanted,
                                                     causal_token awaited, net::monotonic_time deadline);
    void prepare_draft(const cell_report& loan);
    /// Runs the first waiting changes on the cell's present store, and returns them.
    [[nodiscard]] change_list run_steps();
    [[nodiscard]] cell_commit take_delta(const cell_report& loan);
    void note_commit(const cell_commit& sent, const cell_version& after);
    [[nodiscard]] std::unique_ptr<unpacked_object> decode(encoded_view state, encoded_view start = {}) const;

    field_context& context_;
    const field_definition& field_;
    field_cell& cell_;

    /// Contains only changes that a replica has applied. Requests prefer the node that `version_` names.
    std::unique_ptr<unpacked_object> object_;
    cell_version version_;
    std::uint64_t revision_ = 0;
    causal_token token_;
    bool has_disk_ = false;
    causal_token required_;
    net::monotonic_time required_until_ = {};

    /// A store with only this cell. It is used again if the replica still has `draft_version_`.
    std::unique_ptr<object_store> draft_;
    cell_version draft_version_;
    change_list waiting_;
    bool is_running_ = false;
    /// The duration of the last attempt.
    net::nanoseconds attempt_time_{0};
};

} // namespace phoenix::replication::agents::detail
