// The clients of the `kv` scenario.
//
// Each result must follow from the state at its revision (kv_ledger), and revisions must respect real time; together,
// that is linearizability. The keys "r/N" are also judged as registers, without any use of revisions. Watchers and
// subscribers must see each change once and in order. A lock must never have two holders, and must starve nobody.
#pragma once

#include <phoenix/replication/raft/kv.hpp>

#include "group_clients.hpp"
#include "kv_ledger.hpp"

#include <array>
#include <chrono>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

namespace phoenix::simulation {

struct kv_shape {
    std::size_t history_bytes = 0;
    /// The size of one key's value, to make snapshots large.
    std::size_t filler_bytes = 0;
    /// The length of the leases.
    std::chrono::milliseconds lease{0};
    /// If false, no process is ever paused, so the work of a lock must really have ended before the next one begins.
    bool has_pauses = false;
};

class kv_clients final : public group_clients {
public:
    explicit kv_clients(const kv_shape& shape) noexcept : shape_(shape) {}

    [[nodiscard]] replication::raft::group open(test_node& own) override;
    void spawn(net::scope& children, test_node& own, replication::raft::group group) override;

    /// The ledger compares the states after each entry.
    [[nodiscard]] std::uint64_t digest(node_id /*node*/) const override { return 0; }

    [[nodiscard]] std::string_view obstacle() const override;
    [[nodiscard]] std::string judge() const override;

private:
    using kv = replication::raft::kv;
    using lease_id = replication::raft::lease_id;
    using log_index = replication::raft::log_index;
    using write_result = replication::result<kv::receipt>;

    class observed_machine;

    static constexpr std::size_t registers = 3;

    struct process {
        std::shared_ptr<replication::raft::kv_machine> machine;
        std::optional<kv> map;
    };

    /// A transaction without a final result.
    struct open_request {
        kv_ledger::request sent;
        /// The last revision that any result had shown when it began.
        log_index floor;
        /// The register and the position in its history, for each write to one.
        std::vector<std::pair<std::size_t, std::size_t>> operations = {};
        replication::raft::operation_id id = {};
    };

    /// A copy of a prefix that is kept from events.
    struct follower {
        std::string prefix;
        kv_ledger::state copy = {};
        /// The highest revision of an event.
        log_index seen = {};
        bool is_loaded = false;
    };

    [[nodiscard]] net::task<> use(kv map, const replication::raft::kv_machine* machine);
    [[nodiscard]] net::task<> read(kv map, std::size_t index, bool is_local);
    [[nodiscard]] open_request draw_request(net::loop& here, const replication::raft::kv_machine& machine);
    [[nodiscard]] net::task<> commit(kv map, open_request next);
    [[nodiscard]] net::task<> use_lease(kv map, std::uint64_t luck);
    [[nodiscard]] net::task<> resolve(kv map);
    void record(open_request which, const write_result& found);
    /// Checks that a result with this revision includes all results from before its request.
    void note_revision(log_index revision, log_index floor);

    [[nodiscard]] net::task<> watch(kv map);
    [[nodiscard]] net::task<> subscribe(kv map);
    /// Checks the events of whole revisions, which must be all those from `from` on.
    void take_watched(follower& own, log_index from, std::span<const kv::event> events);
    void take_reported(follower& own, std::span<const kv::event> events);
    void apply_event(follower& own, const kv::event& next);

    [[nodiscard]] net::task<> contend(kv map, node_id node);
    [[nodiscard]] net::task<> hold(kv map, node_id node, const kv::held_lock* held);

    const kv_shape shape_;
    kv_ledger ledger_;
    std::map<node_id, process> processes_;
    std::array<std::vector<replication::raft::testing::register_operation>, registers> histories_;
    std::vector<open_request> open_;
    std::vector<lease_id> leases_;
    std::list<follower> followers_;
    std::vector<const kv::held_lock*> holders_;
    log_index last_fencing_number_;
    /// The nodes that have had the lock since stop().
    std::set<node_id> served_;
    log_index completed_;
    std::uint64_t last_value_ = 0;
};

} // namespace phoenix::simulation
