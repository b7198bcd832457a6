// Watches for signs that a member's log or state is wrong: a leader that contradicts committed entries, and state
// reports that differ from the majority's. The group_runner then drops the data of the member, which joins again.
#pragma once

#include "raft/consensus/consensus.hpp"
#include "raft/group/applied_state.hpp"
#include "raft/group/service_context.hpp"
#include "raft/group/state_comparison.hpp"

#include <cstdint>
#include <string>

namespace phoenix::replication::raft {

class state_audit {
public:
    enum class verdict : std::uint8_t {
        trusted,
        /// The state is damaged, or differs from the majority's.
        doubted,
        /// A majority follows a leader that contradicts this member's log.
        overruled,
    };

    /// `context` and the group's `name` must outlive this object.
    state_audit(service_context& context, const std::string& name) noexcept
        : context_(context), name_(name) {}

    [[nodiscard]] verdict found() const noexcept { return verdict_; }

    [[nodiscard]] bool is_trusted() const noexcept { return verdict_ == verdict::trusted; }

    /// Why the data must be dropped; empty while it is_trusted().
    [[nodiscard]] const std::string& reason() const noexcept { return reason_; }

    /// Records a reason to drop the data. The first one counts.
    void distrust(verdict found, std::string why);

    /// Must be called when the member starts, with new or restored data.
    void restart() noexcept {
        verdict_ = verdict::trusted;
        reason_.clear();
    }

    /// Logs a new contradiction, and distrusts the log if it is confirmed. Precondition for both: core.contradicted().
    void report_contradiction(const consensus& core);
    [[nodiscard]] std::string describe_contradiction(const consensus& core) const;

    /// Compares an applied report with the others. Reports up to `ignored_until` cause no warning about encodings.
    /// Returns false if this member differs although its state was just replaced, which another copy would not cure.
    [[nodiscard]] bool compare(const state_report& next, const applied_state& state, const consensus& core,
                               log_index ignored_until);

private:
    service_context& context_;
    const std::string& name_;
    verdict verdict_ = verdict::trusted;
    std::string reason_;
    /// The term of the last contradiction that was logged.
    term contradicted_in_;
    state_comparison comparison_;
    /// The number of times that this process has dropped a differing state since a quorum last confirmed its state.
    unsigned states_dropped_ = 0;
    /// The last applied_state::encoding() of another member that was logged.
    std::uint64_t other_encoding_ = 0;
};

} // namespace phoenix::replication::raft
