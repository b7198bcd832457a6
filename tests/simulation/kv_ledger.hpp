// The states that the kv of the `kv` scenario has had, and the checks of results and events against them.
//
// The states are copied from the machines' records, so they do not depend on the code that makes events and replies.
// Each check returns a violation, or an empty string.
#pragma once

#include <phoenix/replication/raft/kv.hpp>

#include "raft/kv/kv_machine.hpp"

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::simulation {

class kv_ledger {
public:
    using kv = replication::raft::kv;
    using lease_id = replication::raft::lease_id;
    using log_index = replication::raft::log_index;

    struct entry {
        std::string value;
        log_index revision;

        friend bool operator==(const entry&, const entry&) = default;
    };

    using state = std::map<std::string, entry>;

    /// A transaction, in a form that the ledger can evaluate.
    struct request {
        struct write {
            std::string key;
            /// Nullopt erases the key.
            std::optional<std::string> value = {};
            std::optional<std::chrono::milliseconds> ttl = {};
            lease_id lease = {};
        };

        std::vector<std::pair<std::string, log_index>> conditions;
        std::vector<std::string> reads;
        std::vector<write> writes;

        [[nodiscard]] kv::transaction to_transaction() const;
    };

    /// Records the state after the expiries of an entry, or after its command. Checks that all nodes have the same.
    [[nodiscard]] std::string record(const replication::raft::kv_machine& machine, bool is_after_command);

    /// Checks the result of a transaction that was evaluated, and the state that it has left.
    [[nodiscard]] std::string check(const request& sent, const replication::result<kv::receipt>& found);

    /// Checks that `copy` is the part of the state at `revision` that begins with `prefix`.
    [[nodiscard]] std::string check_copy(const state& copy, std::string_view prefix,
                                         log_index revision) const;

    /// True if `copy` is such a part at `revision` or later.
    [[nodiscard]] bool has_had(const state& copy, std::string_view prefix, log_index revision) const;

    /// Checks that the prefix has no change from revision `first` up to, but not including, `end`.
    [[nodiscard]] std::string check_quiet(std::string_view prefix, log_index first, log_index end) const;

    [[nodiscard]] state part_at(std::string_view prefix, log_index revision) const;

    // --- Leases. A command is noted when its result is known, in any order.

    void note_grant(lease_id lease, log_index revision, std::chrono::milliseconds length);
    void note_renewal(lease_id lease, log_index revision, bool was_alive);

    /// Called before the request, since it may take effect without a result.
    void note_revocation(lease_id lease) { leases_[lease].may_be_revoked = true; }

    /// Checks that no lease has ended early, or was alive after its end, and that no key has outlived its lease.
    [[nodiscard]] std::string check_leases() const;

private:
    struct lease_record {
        std::chrono::milliseconds length{0};
        /// The last revisions that are known to have renewed it, and to have found it alive.
        log_index renewed;
        log_index alive;
        /// The first revision at which it is known to be over.
        std::optional<log_index> ended;
        bool may_be_revoked = false;
        /// The values that were put with it.
        std::vector<std::pair<std::string, entry>> keys;
    };

    /// Twice the revision for the state after its expiries, and one more for that after its command.
    using moment = std::uint64_t;

    [[nodiscard]] const state& at(moment when) const;
    void note_use(lease_id lease, log_index revision, bool was_alive);

    /// Only the moments at which the state has changed.
    std::map<moment, state> states_{{0, {}}};
    moment latest_ = 0;
    /// The group's time at each revision.
    std::map<log_index, std::chrono::microseconds> times_;
    std::map<lease_id, lease_record> leases_;
};

} // namespace phoenix::simulation
