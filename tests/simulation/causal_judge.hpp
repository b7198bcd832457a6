// The judge of the scenario `causal`. It keeps its own record of what each process has seen, and trusts no vector that
// the service computes.
#pragma once

#include <phoenix/crdt/operation_log.hpp>
#include <phoenix/replication/causal.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <string>
#include <vector>

namespace phoenix::simulation {

/// A call of publish(). It changes a counter by `amount`, or adds or removes `amount` as an element of a set.
struct causal_request {
    enum class action : std::uint8_t { count, add, remove };

    action what = action::count;
    std::int64_t amount = 0;
    crdt::version_vector after;
    /// True once the operation was delivered at its origin, or dropped.
    bool is_settled = false;
};

/// Everything that was published in a run.
struct causal_history {
    struct entry {
        std::size_t request = 0;
        /// The operations that the origin had seen.
        crdt::version_vector past;
    };

    void blame(node_id node, const std::string& what) const;

    /// Gets each violation.
    std::function<void(const std::string&)> report;
    /// False if nodes can start without their peers, in which case stability may be announced too early.
    bool is_stability_exact = false;
    std::vector<causal_request> requests = {};
    std::map<crdt::dot, entry> operations = {};
};

/// The handler of one process: checks each call against the history, and passes it on to a set and a counter.
class causal_witness final : public replication::causal::handler {
public:
    causal_witness(causal_history& history, node_id node) noexcept : history_(history), node_(node) {}

    /// Adds a request to the history, and returns its payload.
    [[nodiscard]] std::vector<std::byte> record(const causal_request& request);

    [[nodiscard]] const crdt::version_vector& seen() const noexcept { return seen_; }

    /// Compares the objects with the values that the history gives. Returns an error, or an empty string.
    [[nodiscard]] std::string judge_values() const;

    /// Counts the published operations that have a dependency that this process has not seen.
    [[nodiscard]] std::size_t count_orphans() const;

    /// True if no object keeps a timestamp.
    [[nodiscard]] bool is_compacted() const;

    /// Requests that were queued, and neither delivered nor dropped so far.
    std::int64_t unsettled = 0;

private:
    using set = crdt::pure_set<std::int64_t>;
    using objects = replication::causal::pure_objects<set, crdt::pure_counter>;

    void prepare(const crdt::replica_id& self, std::vector<std::byte>& payload) override;
    void deliver(const replication::causal::operation& delivered) override;
    void stabilize(const crdt::version_vector& stable) override;
    [[nodiscard]] std::vector<std::byte> save_state() const override;
    void merge_state(std::span<const std::byte> state, const crdt::version_vector& covered) override;
    void dropped(std::span<const std::byte> payload, const std::system_error& why) override;

    void settle(std::size_t request);

    causal_history& history_;
    const node_id node_;
    objects objects_;
    crdt::version_vector seen_;
    crdt::version_vector stable_;
    /// True between prepare() and the delivery of this process's own operation.
    bool is_publishing_ = false;
};

} // namespace phoenix::simulation
