// The parts of a node that serve fields, and the background work that they need.
#pragma once

#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/telemetry.hpp>

#include "agents/cache/cache_service.hpp"
#include "agents/exchange/conflict_server.hpp"
#include "agents/fields/cell_home.hpp"
#include "agents/fields/conflict_watch.hpp"
#include "agents/fields/field_context.hpp"
#include "agents/fields/field_converter.hpp"
#include "agents/fields/kept_fields.hpp"
#include "raft/group/raft_service.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication::agents::detail {

/// The node derives from this class to implement field_host.
class field_service : public service,
                      public agent_service,
                      private conflict_source,
                      private cache_observer,
                      private field_host {
public:
    /// Opens the fields' group in `groups`. `store`, `changes` and `groups` are those of the node.
    field_service(net::loop& owner, object_store& store, change_feed& changes, raft::raft_service& groups,
                  schema declared, const node_options& options);
    ~field_service() override;

    /// Says how to have a keyspace of fields opened again. Returns an empty string for any other keyspace.
    [[nodiscard]] static std::string advice_on_opening(std::string_view keyspace_name);

protected:
    /// Opens a keyspace for each replication factor. Call this once, before any field is opened.
    void place_fields(std::uint32_t shards,
                      const std::function<keyspace&(const keyspace_options&)>& open_keyspace);

    [[nodiscard]] field_context& context() noexcept { return context_; }

    [[nodiscard]] const schema& declared() const noexcept { return schema_; }

    /// Returns null if the schema has no field for this key.
    [[nodiscard]] std::shared_ptr<field_slot> open_key(std::string_view key);

private:
    class handle;
    struct open_slot;

    // --- service
    void attach(const node_context& node) override;

    std::vector<protocol*> protocols() override { return {&cache_, &announcements_}; }

    net::task<> run() override;
    void write_metrics(telemetry::metric_writer& out) const override;

    // --- agent_service and conflict_source
    net::task<std::vector<field_conflict>> conflicts(call_options options) override;

    net::task<std::vector<field_conflict>> conflicts() override { return conflicts(call_options()); }

    net::task<result<>> resolve(std::string field, std::string agent, std::uint64_t ticket,
                                std::size_t write) override {
        return keep(std::move(field), std::move(agent), ticket, write, call_options());
    }

    net::task<result<>> resolve(const field_conflict& found, std::size_t write,
                                const call_options& options) override {
        return keep(found.field, found.agent, found.ticket, write, options);
    }

    subscription on_conflict(std::function<void(const field_conflict&)> callback) override {
        return conflicts_.subscribe(std::move(callback));
    }

    std::vector<dispute> disputes() const override { return announcements_.disputes(); }

    agents::cache_status cache_status() const override { return cache_.status(); }

    raft::group group() noexcept override { return group_; }

    std::shared_ptr<const void> layout_of(replication::detail::cpp_type state) const override {
        return schema_.kind_of(state).layout;
    }

    std::shared_ptr<agent_handle> open_handle(replication::detail::cpp_type state,
                                              std::string_view id) override;

    net::task<result<key_page>> list_ids(replication::detail::cpp_type state, std::string prefix,
                                         std::string cursor, std::size_t limit,
                                         call_options options) override;

    subscription watch_agents(replication::detail::cpp_type state, std::string prefix,
                              std::function<void(const agent_event&)> callback,
                              std::function<void()> on_loaded) override;

    // --- cache_observer
    bool watches(std::string_view key) const override;
    void on_entry(std::string_view key, const cache_entry* entry, net::monotonic_time expiry) override;

    [[nodiscard]] std::vector<const field_definition*> fields_of(std::string_view kind) const;
    /// Returns the slot of a field, and creates it if the field is not open.
    [[nodiscard]] std::shared_ptr<field_slot> open(const field_definition& field, std::string_view agent);
    /// Enters a slot into field_context::slots until its last user ends. Leaves it in `slot` after an exception.
    [[nodiscard]] std::shared_ptr<field_slot> share(std::unique_ptr<field_slot>& slot);
    /// Takes a slot whose last user has ended. Destroys it unless its local value must last.
    void close(std::unique_ptr<field_slot> slot) noexcept;

    [[nodiscard]] net::task<result<>> keep(std::string field, std::string agent, std::uint64_t ticket,
                                           std::size_t write, call_options options);
    [[nodiscard]] net::task<> find_conflict(std::string key, call_options options,
                                            std::map<std::string, field_conflict>* found);
    [[nodiscard]] static net::task<> serve(net::scope& children, field_service* self);
    [[nodiscard]] net::task<> keep_up();
    /// Schedules all watches if this node serves other copies of shards than at the last call.
    void watch_copies();

    const schema schema_;
    /// By replication factor.
    std::map<std::size_t, keyspace*> spaces_;
    /// For each shard of these keyspaces, the incarnation of the copy that this node serves, or 0.
    std::vector<std::uint64_t> copies_;
    memory_census* census_ = nullptr;
    const std::shared_ptr<raft::kv_machine> agreed_ = std::make_shared<raft::kv_machine>();
    raft::group group_;
    cache_service cache_;
    schema_exchange announcements_;
    conflict_server conflict_server_;
    field_context context_;
    /// The handles on agents with local fields, by the id and the field_definition::index of the last field. The ids
    /// refer to the handles.
    std::multimap<std::pair<std::string_view, std::size_t>, handle*> local_handles_;
    /// The number of all handles.
    std::size_t handles_ = 0;
    kept_fields kept_{context_.loop};
    conflict_watch conflicts_{context_};
    field_converter converter_{context_};
};

} // namespace phoenix::replication::agents::detail
