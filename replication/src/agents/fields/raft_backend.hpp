// The tier `consensus`, which keeps each field that has a value under its key in a raft::kv.
//
// The kv does not know the types of the fields. So a writer computes the new state itself, and commits it on the
// condition that the key has not changed. The updates of a field that wait on one node share such a commit.
//
// The leader would win every race, since its proposals arrive first. So a node that has lost one puts a claim into the
// kv, and all nodes let the oldest claim go first. A claim has a TTL. Safety does not depend on claims.
#pragma once

#include <phoenix/crdt/memberwise.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/replication/expiry.hpp>

#include "agents/fields/tier_backend.hpp"

#include <exception>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication::agents::detail {

/// The value of a field's key.
struct agreed_field {
    static constexpr bool is_memberwise = true;

    /// The id of the state's type, and the encoded state. Readers see something in it, unless `has_only_marks`.
    std::uint64_t type = 0;
    std::string state = {};
    /// The latest timestamp that a writer has used for the field.
    crdt::timestamp stamp = {};
    /// The incarnation under which all nodes write `state`. They can share it, since each state derives from the last.
    std::uint64_t writer = 0;
    /// See write_time::add_to().
    crdt::version_vector times = {};
    /// True after expire_after(). An update keeps such a deadline, but not one from the TTL of an earlier release.
    bool is_deadline_chosen = false;
    /// True for an empty log, which counts as absent. It stays for a while, so that its readers learn of a gap.
    bool has_only_marks = false;
};

/// Returns a field of the type 0 if the value is malformed.
[[nodiscard]] agreed_field decode_agreed(std::string_view value);

class raft_backend final : public tier_backend {
public:
    using tier_backend::tier_backend;

    pending_update update(field_operation& change, const field_call& call) override;
    net::task<result<bool>> expire_after(std::optional<std::chrono::microseconds> time,
                                         field_call call) override;
    std::optional<field_source> held() override;
    net::task<field_source> read(field_call call) override;
    std::vector<node_id> replicas() const override;
    crdt::version_vector times() override;

    /// See field_slot::stamp().
    [[nodiscard]] crdt::timestamp stamp();

    /// Returns the source for a value that the key has had. Valid until the next call of this object.
    [[nodiscard]] field_source source_of(std::string_view value, raft::log_index revision);

private:
    /// The field, as the updates of one commit leave it.
    struct draft {
        agreed_field field;
        /// Nothing keeps the key's deadline.
        std::optional<expiry> ends;
        bool is_changed = false;
    };

    /// Leaves the draft as it was if it throws.
    using step = std::function<void(draft&)>;

    struct waiting_update {
        /// Empty once the update has ended, or its caller has left.
        step work;
        net::monotonic_time deadline;
        /// True while a commit with the update is pending. That commit ends the update by its deadline.
        bool is_sent = false;
        /// Counts only if the commit succeeds. Otherwise, the function has refused a value that the field never had.
        std::exception_ptr failure;
        result<raft::operation_id> status;
        net::event has_ended;

        void end(result<raft::operation_id> found);
    };

    using update_list = std::list<std::shared_ptr<waiting_update>>;

    /// Returns the value in this node's copy of the kv.
    [[nodiscard]] field_source committed_value();
    /// Returns the state in the latest version. Throws if it has another type.
    [[nodiscard]] encoded_value latest_state(const agreed_field& stored) const;
    [[nodiscard]] bool has_enough_voters() const;
    [[nodiscard]] net::task<> until_enough_voters(net::monotonic_time deadline);

    /// True if a commit meets this level.
    [[nodiscard]] bool meets(const consistency_level& wanted) const noexcept;
    void apply(field_operation& change, draft& target);
    /// Empties the field. If `state`, which `writer` has written, has the marks of a log, those stay.
    void clear(draft& target, encoded_view state, std::uint64_t writer) const;
    /// Like the function above, for the draft's own state, which may be of any type.
    void clear(draft& target) const;
    [[nodiscard]] net::task<result<>> commit_operation(field_operation* change, field_call call);
    /// Waits until a step is committed. Its exceptions propagate.
    [[nodiscard]] net::task<result<raft::operation_id>> submit(step work, field_call call);

    /// Works until no update waits. `slot` owns `self`.
    [[nodiscard]] static net::task<> run(std::shared_ptr<field_slot> slot, raft_backend* self);
    /// Waits until this node has the oldest claim, but not for long.
    [[nodiscard]] net::task<> claim(net::monotonic_time deadline);
    /// Returns the key of the oldest claim on the field; empty if there is none.
    [[nodiscard]] std::string oldest_claim() const;
    [[nodiscard]] std::string claim_prefix() const;
    [[nodiscard]] std::string own_claim() const;
    /// Returns the key that each claim also puts. It stops the commits that were made before their nodes saw the claim.
    [[nodiscard]] std::string claim_marker() const;
    /// Runs the steps of the first waiting updates, and adds these to `batch`.
    [[nodiscard]] raft::kv::transaction prepare(update_list& batch);
    /// Makes one attempt for the first waiting updates. Returns false if another node was faster.
    [[nodiscard]] net::task<bool> attempt();

    update_list waiting_;
    bool is_running_ = false;
    /// The latest timestamp in the state that an update is computing.
    crdt::timestamp stamp_;
    /// The state behind the last result of source_of().
    encoded_value state_;
    raft::log_index state_revision_;
};

} // namespace phoenix::replication::agents::detail
