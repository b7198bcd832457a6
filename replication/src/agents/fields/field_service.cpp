#include "agents/fields/field_service.hpp"

#include <phoenix/config.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/detail/agents/field_base.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/error.hpp>

#include "agents/fields/agent_search.hpp"
#include "agents/fields/agent_watch.hpp"
#include "agents/fields/field_cell.hpp"
#include "agents/fields/field_watch.hpp"
#include "agents/fields/tier_backend.hpp"
#include "agents/fields/value_register.hpp"
#include "base/builtin_protocol.hpp"
#include "base/format_rules.hpp"
#include "cluster/member_host.hpp"
#include "keyspace/shard_settings.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <new>
#include <optional>
#include <span>
#include <system_error>
#include <tuple>
#include <utility>

namespace phoenix::replication::agents::detail {

namespace {

/// The name of a keyspace of fields continues with their replication factor.
constexpr std::string_view field_keyspace_prefix = "phoenix.fields/";

/// The interval at which a node looks for copies of shards that have come or gone.
constexpr std::chrono::milliseconds upkeep_interval(200);
constexpr std::size_t agent_id_bytes_max = 256;

[[nodiscard]] std::vector<field_description> describe(const schema& declared) {
    std::vector<field_description> all;
    for (const auto& each : declared.fields()) {
        std::string rules = to_string(each->declared);
        if (each->declared.conflicts() == conflict_strategy::custom) {
            rules += ", strategy " + each->values.strategy.name;
        }
        const bool is_local = each->declared.consistency() == tier::local;
        std::string type = each->values.version > 1
                               ? fmt::format("{}{}", field_description::version_prefix, each->values.version)
                               : each->type;
        all.push_back({each->name, std::move(type), std::move(rules), is_local});
    }
    return all;
}

/// Returns the shape of the field's placement format. `space` is null unless the field has a keyspace.
[[nodiscard]] std::string placement_of(const field_definition& field, const keyspace* space) {

    std::string where = fmt::format("tier={}", to_string(field.declared.consistency()));
    if (field.values.is_merged) {
        where += fmt::format(";merges={:x}", fingerprint_of(field.values.strategy.plan.get()));
    }
    if (space != nullptr) {
        return fmt::format("{};factor={};field_shards={}", where, space->options().factor,
                           space->options().shards);
    }
    return field.has_cells() ? where + ";on_all_nodes" : where;
}

[[nodiscard]] std::size_t highest_factor(const schema& declared) noexcept {
    std::size_t highest = 1;
    for (const auto& each : declared.fields()) {
        highest = std::max(highest, each->declared.factor());
    }
    return highest;
}

} // namespace

field_service::field_service(net::loop& owner, object_store& store, change_feed& changes,
                             raft::raft_service& groups, schema declared, const node_options& options)
    : schema_(std::move(declared)), group_(groups.open("phoenix.fields", *agreed_)),
      cache_(owner, options.cache), announcements_(describe(schema_)), conflict_server_(*this),
      context_{owner,
               *this,
               store,
               schema_,
               raft::kv(group_, agreed_),
               *agreed_,
               group_,
               cache_,
               announcements_,
               changes,
               !options.directory.empty(),
               options.gc.incarnation_retention} {
    context_.open = std::bind_front(&field_service::open_key, this);
    cache_.set_observer(*this);
    const std::size_t voters = groups.options().bootstrap_expect != 0 ? groups.options().voters_max : 0;
    group_.follow_members(std::max(voters, highest_factor(schema_)));
}

field_service::~field_service() {
    PHOENIX_ASSERT(handles_ == 0 && context_.slots.empty(),
                   "agents, and subscriptions to fields, are destroyed before their node", handles_,
                   context_.slots.size());
}

void field_service::place_fields(std::uint32_t shards,
                                 const std::function<keyspace&(const keyspace_options&)>& open_keyspace) {
    context_.spaces.resize(schema_.fields().size());
    for (const auto& field : schema_.fields()) {
        const policy& rules = field->declared;
        if (rules.is_on_all_nodes() || !field->has_cells()) {
            continue;
        }
        keyspace*& space = spaces_[rules.factor()];
        if (space == nullptr) {
            // A prefix in these keyspaces must end before the id, since a part of an id would choose a wrong shard.
            space = &open_keyspace({.name = fmt::format("{}{}", field_keyspace_prefix, rules.factor()),
                                    .shards = shards,
                                    .factor = static_cast<std::uint32_t>(rules.factor()),
                                    .tag_of = &field_slot::agent_in});
            if (spaces_.size() == 1) {
                define_cell_requests(*space, context_);
            }
        }
        context_.spaces[field->index] = space;
    }
}

std::string field_service::advice_on_opening(std::string_view keyspace_name) {
    if (!keyspace_name.starts_with(field_keyspace_prefix)) {
        return {};
    }
    return "Its name ends with the factor of the agents' fields in it: declare a field with that factor "
           "again on all nodes, even an unused one";
}

void field_service::attach(const node_context& node) {
    conflict_server_.serve(node.calls);
    census_ = node.internals.shard_defaults.census;
    context_.formats = &node.internals.host.formats();
    converter_.declare(schema_, node.internals.host.formats());
    conflicts_.declare(schema_);
    for (const auto& field : schema_.fields()) {
        node.internals.host.formats().declare({.name = std::string(placement_format_prefix) + field->name,
                                               .shape = placement_of(*field, context_.spaces[field->index])});
    }
}

net::task<> field_service::run() {
    return net::with_scope(&field_service::serve, this);
}

net::task<> field_service::serve(net::scope& children, field_service* self) {
    self->context_.tasks = &children;
    self->kept_.report_to(self->census_);
    const scope_exit guard([self] {
        self->context_.tasks = nullptr;
        self->kept_.report_to(nullptr);
    });
    co_await net::when_all(self->keep_up(), self->converter_.run());
}

// --- Slots.

class field_service::handle final : public agent_handle {
public:
    handle(field_service& owner, const schema::kind& kind, std::string_view id)
        : agent_handle(kind.field_count), owner_(owner),
          definitions_(owner.schema_.fields().subspan(kind.first_field, kind.field_count)), id_(id) {
        if (std::ranges::any_of(
                definitions_, [](const auto& each) { return each->declared.consistency() == tier::local; })) {
            entry_ = owner_.local_handles_.emplace(
                std::pair(std::string_view(id_), definitions_.back()->index), this);
        }
        ++owner_.handles_;
    }

    /// The base class releases the slots afterwards, so close() cannot pass them to this handle.
    ~handle() override {
        if (entry_) {
            owner_.local_handles_.erase(*entry_);
        }
        --owner_.handles_;
    }

    /// Returns a handle on the agent of a local field; null if there is none.
    [[nodiscard]] static handle* find(const field_service& owner, const field_slot& slot) noexcept {
        const std::size_t index = slot.definition().index;
        const auto next = owner.local_handles_.lower_bound({slot.agent(), index});
        handle* const found = next != owner.local_handles_.end() ? next->second : nullptr;
        return found != nullptr && found->id_ == slot.agent() && found->definitions_.front()->index <= index
                   ? found
                   : nullptr;
    }

    void hold(std::shared_ptr<field_slot> slot) {
        const std::size_t position = slot->definition().index - definitions_.front()->index;
        fields_[position].floor = slot->make_floor();
        fields_[position].slot = std::move(slot);
    }

private:
    void open(std::size_t position) override { hold(owner_.open(*definitions_[position], id_)); }

    field_service& owner_;
    const std::span<const std::shared_ptr<const field_definition>> definitions_;
    const std::string id_;
    std::optional<decltype(local_handles_)::iterator> entry_;
};

/// The owner of a slot, which all of its users share.
struct field_service::open_slot {
    explicit open_slot(field_service& service) noexcept : owner(service) {}

    ~open_slot() {
        if (slot != nullptr) {
            owner.context_.slots.erase(entry);
            owner.close(std::move(slot));
        }
    }

    field_service& owner;
    std::unique_ptr<field_slot> slot;
    /// Valid if there is a slot.
    decltype(field_context::slots)::iterator entry;
};

std::shared_ptr<agent_handle> field_service::open_handle(replication::detail::cpp_type state,
                                                         std::string_view id) {
    const schema::kind& kind = schema_.kind_of(state);
    if (id.empty() || id.size() > agent_id_bytes_max) {
        throw_error(
            errc::invalid_options,
            fmt::format("opening a {}: expected an id of 1 to 256 bytes, found {}", kind.name, id.size()));
    }
    return std::make_shared<handle>(*this, kind, id);
}

std::shared_ptr<field_slot> field_service::open(const field_definition& field, std::string_view agent) {
    std::string key = field_slot::key_of(field.name, agent);
    if (const auto found = context_.slots.find(key); found != context_.slots.end()) {
        return found->second.lock();
    }
    std::unique_ptr<field_slot> slot = kept_.take(key);
    if (slot == nullptr) {
        slot = field.make_slot(context_, field, std::move(key));
    }
    return share(slot);
}

std::shared_ptr<field_slot> field_service::share(std::unique_ptr<field_slot>& slot) {
    const auto owner = std::make_shared<open_slot>(*this);
    std::shared_ptr<field_slot> shared(owner, slot.get());
    owner->entry = context_.slots.emplace(slot->key(), shared).first;
    owner->slot = std::move(slot);
    return shared;
}

void field_service::close(std::unique_ptr<field_slot> slot) noexcept {
    // A local value lasts as long as any handle on its agent, even one that has not used the field.
    handle* const heir = slot->where() == tier::local ? handle::find(*this, *slot) : nullptr;
    if (heir == nullptr) {
        return kept_.offer(std::move(slot));
    }
    try {
        heir->hold(share(slot));
    } catch (const std::bad_alloc&) { // NOLINT(bugprone-empty-catch)
        // Without memory, the value ends early.
    }
}

std::shared_ptr<field_slot> field_service::open_key(std::string_view key) {
    const std::size_t slash = key.find('/');
    const field_definition* const field =
        slash != key.npos ? schema_.find_field(key.substr(0, slash)) : nullptr;
    return field != nullptr ? open(*field, key.substr(slash + 1)) : nullptr;
}

// --- Whole agents.

std::vector<const field_definition*> field_service::fields_of(std::string_view kind) const {
    std::vector<const field_definition*> found;
    for (const auto& each : schema_.fields()) {
        if (each->name.starts_with(kind) && each->name[kind.size()] == '.') {
            found.push_back(each.get());
        }
    }
    return found;
}

net::task<result<key_page>> field_service::list_ids(replication::detail::cpp_type state, std::string prefix,
                                                    std::string cursor, std::size_t limit,
                                                    call_options options) {
    constexpr std::size_t ids_max = 100'000;
    if (limit == 0 || limit > ids_max) {
        throw_error(errc::invalid_options,
                    fmt::format("listing agents: expected a limit from 1 to {}, found {}", ids_max, limit));
    }
    if (options.token != nullptr) {
        throw_error(errc::invalid_options, "listing agents: expected no token: use the level majority");
    }
    agent_search search(context_, kept_,
                        {fields_of(schema_.kind_of(state).name), std::move(prefix), std::move(cursor), limit,
                         options.level.value_or(consistency_level::majority), options.timeout});
    co_return co_await search.run();
}

subscription field_service::watch_agents(replication::detail::cpp_type state, std::string prefix,
                                         std::function<void(const agent_event&)> callback,
                                         std::function<void()> on_loaded) {
    const std::string& kind = schema_.kind_of(state).name;
    std::vector<const field_definition*> fields = fields_of(kind);
    std::erase_if(fields, [](const field_definition* each) {
        return !each->has_cells() && each->declared.consistency() != tier::consensus;
    });
    if (fields.empty()) {
        throw_error(
            errc::invalid_options,
            fmt::format("watching each {}: expected a field in the tier crdt, persistent or consensus",
                        kind));
    }
    return std::make_shared<agent_watch>(context_, std::move(fields), std::move(prefix), std::move(callback),
                                         std::move(on_loaded))
        ->start();
}

// --- Upkeep.

net::task<> field_service::keep_up() {
    for (;;) {
        co_await net::sleep_for(upkeep_interval);
        conflicts_.follow_copies();
        watch_copies();
    }
}

void field_service::watch_copies() {
    std::vector<std::uint64_t> copies;
    for (const auto& [factor, space] : spaces_) {
        for (std::uint32_t shard = 0; shard < space->options().shards && !context_.slots.empty(); ++shard) {
            const object_store* const store = cell_home(context_, space, shard).store();
            copies.push_back(store != nullptr ? store->self().incarnation : 0);
        }
    }
    if (copies != copies_) {
        copies_ = std::move(copies);
        for (const auto& [key, slot] : context_.slots) {
            slot.lock()->schedule_watches();
        }
    }
}

bool field_service::watches(std::string_view key) const {
    const auto open = context_.slots.find(key);
    return open != context_.slots.end() && open->second.lock()->is_watched();
}

void field_service::on_entry(std::string_view key, const cache_entry* entry, net::monotonic_time expiry) {
    const std::shared_ptr<field_slot> slot = open_key(key);
    for (field_watch* const each : slot->watches()) {
        each->set_cached(entry, expiry);
    }
}

// --- Conflicts.

net::task<> field_service::find_conflict(std::string key, call_options options,
                                         std::map<std::string, field_conflict>* found) {
    const std::shared_ptr<field_slot> slot = open_key(key);
    if (slot == nullptr) {
        co_return;
    }
    const result<field_source> source = co_await slot->locate(options);
    if (std::optional<field_conflict> unresolved = slot->conflict(source.value_or_throw())) {
        found->insert_or_assign(std::move(key), *std::move(unresolved));
    }
}

net::task<std::vector<field_conflict>> field_service::conflicts(call_options options) {
    if (options.token != nullptr) {
        throw_error(errc::invalid_options, "listing conflicts: expected no token: use the level majority");
    }
    options.level = options.level.value_or(consistency_level::majority);
    co_await net::with_deadline(context_.host.caught_up(), options.timeout);
    std::map<std::string, field_conflict> found;
    cell_search search{{}, {.wants_conflicts = true}, *options.level, options.timeout, {}};
    search.visit = [this, &options, &found](std::string key) {
        return find_conflict(std::move(key), options, &found);
    };
    for (const auto& field : schema_.fields()) {
        if (field->values.may_conflict()) {
            search.fields.push_back(field.get());
        }
    }
    co_await search.run(context_);
    std::vector<field_conflict> all;
    all.reserve(found.size());
    for (auto& each : found) {
        all.push_back(std::move(each.second));
    }
    std::ranges::sort(all, {}, [](const field_conflict& each) { return std::tie(each.field, each.agent); });
    co_return all;
}

net::task<result<>> field_service::keep(std::string field, std::string agent, std::uint64_t ticket,
                                        std::size_t write, call_options options) {
    const field_definition* const found = schema_.find_field(field);
    if (found == nullptr) {
        co_return result<>::rejected(errc::invalid_request, "expected a field such as kind.member, found \"" +
                                                                field + "\", which this node does not have");
    }
    const std::shared_ptr<field_slot> slot = open(*found, agent);
    co_return co_await slot->keep(ticket, write, options);
}

// --- Metrics.

void field_service::write_metrics(telemetry::metric_writer& out) const {
    auto updates = out.counter("phoenix_field_updates_total", "Updates of fields on this node.");
    for (std::size_t where = 0; where < field_context::tiers; ++where) {
        for (std::size_t kind = 0; kind < field_context::outcomes; ++kind) {
            updates.add({{"tier", std::string(to_string(static_cast<tier>(where)))},
                         {"outcome", std::string(to_string(static_cast<outcome>(kind)))}},
                        context_.updates[where][kind]);
        }
    }
    out.gauge("phoenix_fields_open",
              "Fields that are open on this node. A handle opens a field at its first use.")
        .add(context_.slots.size());
    out.gauge("phoenix_field_conflicts", "Open conflicts in the fields of which this node is a replica.")
        .add(conflicts_.open_count());
    out.gauge("phoenix_fields_kept_bytes", "Memory of the local fields that outlive their handles.")
        .add(kept_.bytes());
    out.gauge("phoenix_fields_in_group", "Fields that the Raft group holds.").add(agreed_->size());
}

} // namespace phoenix::replication::agents::detail
