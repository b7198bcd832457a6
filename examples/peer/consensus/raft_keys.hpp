// The consensus keys. All peers of a Raft group apply the same commands to them, in the same order.
//
//   raft_keys keys;                                     // the state machine of the group
//   const auto command = raft_request{...}.encode();
//   // apply() returns the reply to the client
#pragma once

#include <peer/commands/raft_call.hpp>
#include <peer/consensus/raft_uploads.hpp>

namespace resp {

/// Every peer computes the reply of an entry, and keeps it until the proposing peer has received it.
inline constexpr std::size_t raft_reply_bytes_max = 2 * raft_value_bytes_max;

class raft_keys final : public raft_keyspace {
public:
    /// Returns the reply to the client. Throws only std::bad_alloc.
    [[nodiscard]] std::vector<std::byte> apply(const raft::command& next) override;
    void validate(std::span<const std::byte> data) const override;

    /// Runs a read outside the log. It does not see the keys that have expired at the cluster time `now`.
    void read(std::span<const std::string_view> request, std::chrono::microseconds now, reply_writer& reply);

    [[nodiscard]] const raft_uploads& uploads() const noexcept { return uploads_; }

    /// Returns a request after which all new revisions exceed `floor`. Clients cannot send it.
    [[nodiscard]] static raft_request raise_request(raft::log_index floor);

    /// Returns the revision that a write at this index gets.
    [[nodiscard]] raft::log_index revision_at(raft::log_index index) const noexcept {
        return raft::log_index(index.value + revision_offset_);
    }

    void snapshot(crdt::byte_writer& out) const override;
    void restore(crdt::byte_reader& in) override;

private:
    [[nodiscard]] const record* lookup(std::string_view key) const override;
    [[nodiscard]] std::string apply_part(const raft_part& part, std::chrono::microseconds group_time);
    [[nodiscard]] std::string apply_request(const raft_request& wanted);

    raft_uploads uploads_;
    /// 0 except during read().
    std::chrono::microseconds read_at_{0};
    /// Not 0 after the restore of a backup from a group with a longer log. It never decreases.
    std::uint64_t revision_offset_ = 0;
};

/// Runs a command. Errors become the reply. Only raft_keys::apply() may run a command that changes keys.
void run_raft(raft_call c);

} // namespace resp
