// The parts of a node that serve fields, and the background work that they need.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/replication/agents/core/field_context.hpp>
#include <phoenix/replication/agents/exchange/conflict_server.hpp>
#include <phoenix/replication/agents/schema.hpp>
#include <phoenix/replication/raft/group/raft_service.hpp>
#include <phoenix/replication/telemetry/metric_writer.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::agents::detail {

class field_service final : public conflict_source {
public:
    /// Opens the fields' group in `agreement`. `owner`, `host` and `agreement` must outlive the service.
    field_service(net::loop& owner, field_host& host, raft::raft_service& agreement, schema declared,
                  const cache_options& cache, bool has_disk);
    ~field_service() override;

    /// The protocols to add to the node.
    [[nodiscard]] std::array<protocol*, 3> protocols() noexcept {
        return {&cache_, &announcements_, &commits_};
    }

    /// Call before any of the functions below. `store` and `calls` are those of the node.
    void attach(object_store& store, rpc& calls) {
        context_.store = &store;
        conflict_server_.serve(calls);
    }

    /// Starts the tasks that confirm moves.
    void start(net::scope& children);

    /// Returns the slot of a field, and creates it if the field is not open.
    [[nodiscard]] std::shared_ptr<field_slot> open(const field_definition& field, std::string_view agent);

    [[nodiscard]] net::task<std::vector<field_conflict>> conflicts() override;
    [[nodiscard]] net::task<result<>> resolve(std::string field, std::string agent, std::uint64_t ticket,
                                              std::size_t write) override;

    void write_metrics(telemetry::metric_writer& out) const;

    [[nodiscard]] const schema& declared() const noexcept { return schema_; }

    [[nodiscard]] const field_context& context() const noexcept { return context_; }

private:
    /// Returns null if the schema has no field of this name.
    [[nodiscard]] const field_definition* find_field(std::string_view name) const noexcept;
    /// Returns null if the schema has no field for this key.
    [[nodiscard]] std::shared_ptr<field_slot> open_key(std::string_view key);
    [[nodiscard]] bool may_have_conflict(const stored_object& object) const;
    [[nodiscard]] net::task<> watch_members();
    [[nodiscard]] net::task<> excuse_former_members();
    void note_move(std::string_view key);
    [[nodiscard]] net::task<> confirm_moves();
    [[nodiscard]] net::task<bool> hand_over_stranded_changes();
    [[nodiscard]] net::task<bool> confirm_move(std::string key);

    const schema schema_;
    net::event has_moved_;
    /// The keys of the fields that have moved while they were open, until their local changes are handed over.
    std::set<std::string> moved_slots_;
    raft_fields agreed_;
    raft::group group_;
    cache_service cache_;
    schema_exchange announcements_;
    commit_exchange commits_;
    conflict_server conflict_server_;
    field_context context_;
};

} // namespace phoenix::replication::agents::detail
