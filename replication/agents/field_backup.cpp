#include <phoenix/replication/agents/field_backup.hpp>

#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/replication/agents/core/cell_home.hpp>
#include <phoenix/replication/agents/core/field_tiers.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <map>
#include <utility>

namespace phoenix::replication::agents::detail {

namespace {

using replication::detail::attendance;
using replication::detail::backup_item;
using replication::detail::backup_timeout;
using replication::detail::backup_writer;
using replication::detail::restore_rules;
using replication::detail::saved_object;

constexpr std::size_t concurrent_fields = 64;
constexpr std::size_t group_keys_per_turn = 4096;

/// The state of a saved_object for a field.
struct saved_field {
    static constexpr std::uint64_t never = std::numeric_limits<std::uint64_t>::max();

    tier where = tier::crdt;
    /// True if the field was promoted or demoted to that tier.
    bool has_moved = false;
    /// In cluster time; 0 for any deadline in the tier `consensus`, since such a field may be a lease.
    std::uint64_t deadline = never;
    encoded_view state = {};

    void write(crdt::byte_writer& out) const {
        crdt::write_value(out, where);
        crdt::write_value(out, has_moved);
        // The sum wraps for `never`.
        out.write_varint(deadline + 1);
        out.write_raw(state);
    }

    /// The result points into the input.
    [[nodiscard]] static saved_field read(crdt::byte_reader in) {
        // The elements of a braced list are evaluated in order.
        return {static_cast<tier>(in.read_varint(static_cast<std::uint64_t>(tier::consensus), "a tier")),
                crdt::read_value<bool>(in), in.read_varint() - 1, in.read_raw(in.remaining())};
    }
};

[[nodiscard]] bool is_in_group(const field_context& context) {
    const raft::group_status now = context.group.status();
    return now.members.has(now.self);
}

/// Returns the level at which a read hears all present replicas. The node has heard those of its ordinary objects.
[[nodiscard]] consistency_level level_of(field_slot& slot, const attendance& members) {
    slot.tiers().cell.refresh();
    const cell_home& home = slot.tiers().cell.home();
    return slot.is_shared() && home.space() != nullptr ? members.level_for(home.replicas())
                                                       : consistency_level::local;
}

/// Appends a field as a saved_object, unless it is empty or not shared.
[[nodiscard]] net::task<> save_field(std::shared_ptr<field_slot> slot, const attendance& members,
                                     crdt::byte_writer* out) {
    const consistency_level level = level_of(*slot, members);
    const result<field_source> found = co_await slot->locate(level, backup_timeout);
    found.throw_if_failed();
    const cell_type& cells = *slot->definition().cells;
    const tier_epoch& epoch = slot->tiers().cell.epoch();
    saved_field saved{epoch.where, epoch.number != 0, saved_field::never, found.value.bytes};
    encoded_state in_cell;
    if (const stored_object* const object = found.value.object) {
        saved.state = in_cell = cells.extend({}, *object).value_or(encoded_state());
        saved.deadline = cells.summarize(*object).deadline;
    } else if (const auto* const agreed = slot->tiers().context.agreed.records().find(slot->key());
               agreed != nullptr && agreed->deadline) {
        saved.deadline = 0;
    }
    if (slot->is_shared() && !cells.is_empty(saved.state)) {
        crdt::byte_writer state;
        saved.write(state);
        saved_object{slot->definition().stored->id(), slot->key(), state.bytes()}.write(*out);
    }
}

/// Applies a field_slot::write_again() with the saved deadline, unless the field has gained a value meanwhile.
class guarded_restoration final : public field_operation {
public:
    /// Thrown before the field is changed.
    struct has_value {};

    guarded_restoration(const field_definition& field, std::unique_ptr<field_operation> write,
                        std::uint64_t deadline, bool overwrite) noexcept
        : field_(field), write_(std::move(write)), deadline_(deadline), overwrite_(overwrite) {}

    void apply_locally(const crdt::replica_id& /*writer*/) override {
        throw refusal(errc::invalid_request, "it is local now: promote it first");
    }

    void apply_to_cell(const cell_change& context) override {
        if (context.before != nullptr && !overwrite_ && !field_.cells->summarize(*context.before).is_empty &&
            !context.before->is_expired(context.now)) {
            throw has_value();
        }
        cell_change step = context;
        if (deadline_ != saved_field::never || !field_.declared.ttl()) {
            step.deadline = deadline_;
        }
        write_->apply_to_cell(step);
    }

    /// Never overwrites, since the value may be a lock or a number that must rise.
    [[nodiscard]] encoded_state apply_to_raft(encoded_view state, const crdt::replica_id& writer) override {
        if (!field_.cells->is_empty(state)) {
            throw has_value();
        }
        return write_->apply_to_raft(state, writer);
    }

private:
    const field_definition& field_;
    std::unique_ptr<field_operation> write_;
    std::uint64_t deadline_;
    bool overwrite_;
};

/// Returns field_slot::write_again() for a state of the version `type`. Throws `refusal`.
[[nodiscard]] std::unique_ptr<field_operation> write_of(field_slot& slot, std::uint64_t type,
                                                        encoded_view state, const restore_rules& rules) {
    const field_definition& field = slot.definition();
    encoded_value converted;
    if (type == field.stored->previous_id() && field.values.conversion) {
        converted = field.values.conversion->up(text_of(state));
        state = view_of(converted);
    } else if (type != field.stored->id()) {
        throw refusal(errc::unknown_type, "the saved value has another type");
    }
    std::unique_ptr<field_operation> write = slot.write_again(state);
    if (write == nullptr) {
        throw refusal(errc::unsupported_type, "its type needs restore_traits");
    }
    if (!field.is_restore_idempotent && !rules.members.is_complete()) {
        throw refusal(errc::level_not_met, replication::detail::needs_all_members);
    }
    return write;
}

/// Throws `refusal` if a failure concerns only this field, and otherwise std::system_error.
void expect_applied(const result<>& status, std::string_view key) {
    if (status.error == errc::invalid_request || status.error == errc::unsupported_type ||
        status.error == errc::schema_mismatch || status.error == errc::limit_exceeded ||
        status.error == errc::invalid_options || status.error == errc::busy) {
        // Without the key, equal reasons are counted together.
        throw refusal(status.error,
                      status.reason.substr(status.reason.starts_with(key) ? key.size() + 2 : 0));
    }
    if (status.outcome != outcome::unconfirmed) {
        status.throw_if_failed();
    }
}

/// Returns the counter of restore_result to which the field adds. Throws like expect_applied().
[[nodiscard]] net::task<std::uint64_t restore_result::*> write_field(field_slot* slot, saved_object object,
                                                                     restore_rules rules) {
    const saved_field saved = saved_field::read(crdt::byte_reader(object.state));
    const field_definition& field = slot->definition();
    field_tiers& tiers = slot->tiers();
    if (saved.deadline <= tiers.context.store.wall_time()) {
        co_return &restore_result::expired;
    }
    if (field.declared.consistency() == tier::cache) {
        throw refusal(errc::invalid_request, "it is in the cache now");
    }
    const consistency_level level = level_of(*slot, rules.members);
    const result<field_source> found = co_await slot->locate(level, backup_timeout);
    found.throw_if_failed();
    const bool is_agreed = tiers.cell.epoch().where == tier::consensus;
    if (slot->has_value() && (is_agreed || !rules.overwrite)) {
        co_return &restore_result::present;
    }
    if (is_agreed && (saved.deadline != saved_field::never || field.declared.ttl())) {
        co_return &restore_result::expired;
    }
    if (slot->has_value() && !field.cells->is_removable()) {
        throw refusal(errc::unsupported_type, replication::detail::not_replaceable);
    }
    std::unique_ptr<field_operation> write = std::make_unique<guarded_restoration>(
        field, write_of(*slot, object.type, saved.state, rules), saved.deadline, rules.overwrite);
    if (saved.has_moved && tiers.cell.epoch().number == 0 && !slot->has_value()) {
        const result<> moved = co_await move_to(*slot, saved.where, backup_timeout);
        expect_applied(moved, slot->key());
    }
    try {
        const result<> written =
            co_await slot->update(std::move(write), consistency_level::local, backup_timeout);
        expect_applied(written, slot->key());
    } catch (const guarded_restoration::has_value&) {
        co_return &restore_result::present;
    }
    co_return &restore_result::restored;
}

} // namespace

// --- Saving.

struct field_backup::saving {
    backup_writer& out;
    attendance members;
    bool lacks_consensus_fields = false;
    std::vector<std::string> waiting = {};
    /// Held while an item is added, since several shards are searched at once.
    net::semaphore turn{1};
};

net::task<> field_backup::save(backup_writer& out, attendance members) {
    saving work{out, members};
    // The group comes first. A field that enters it afterwards keeps its cell.
    const std::vector<std::string> agreed = co_await keys_in_group();
    for (const std::string& key : agreed) {
        co_await offer(key, &work);
    }
    std::map<std::size_t, std::vector<const field_definition*>> by_factor;
    for (const auto& field : declared_.fields()) {
        if (field->declared.consistency() != tier::cache) {
            by_factor[field->declared.factor()].push_back(field.get());
        }
    }
    const auto visit = [this, &agreed, &work](std::string key) {
        return offer(std::ranges::binary_search(agreed, key) ? std::string() : std::move(key), &work);
    };
    for (const auto& each : by_factor) {
        cell_search search{each.second, {}, members.level_for(each.first), backup_timeout, visit};
        co_await search.run(context_);
    }
    co_await save_waiting(&work);
    if (work.lacks_consensus_fields) {
        const std::string omitted = "the consensus fields, since this node is not in their group";
        co_await out.add_text(backup_item::omission, omitted);
    }
}

net::task<std::vector<std::string>> field_backup::keys_in_group() {
    std::vector<std::string> keys;
    if (!is_in_group(context_)) {
        co_return keys;
    }
    const result<> fresh = co_await context_.group.catch_up(backup_timeout);
    fresh.throw_if_failed();
    const auto& records = context_.agreed.records();
    for (auto next = records.begin(); next != records.end();) {
        keys.push_back(next->first);
        ++next;
        if (keys.size() % group_keys_per_turn == 0) {
            co_await net::next_turn();
            next = records.lower_bound(keys.back() + '\0');
        }
    }
    co_return keys;
}

net::task<> field_backup::offer(std::string key, saving* work) {
    if (!key.empty()) {
        work->waiting.push_back(std::move(key));
    }
    if (work->waiting.size() >= concurrent_fields) {
        co_await save_waiting(work);
    }
}

net::task<> field_backup::save_waiting(saving* work) {
    crdt::byte_writer item;
    const bool has_group = is_in_group(context_);
    std::vector<net::task<>> reads;
    for (const std::string& key : std::exchange(work->waiting, {})) {
        std::shared_ptr<field_slot> slot = open_(key);
        if (slot == nullptr || slot->definition().declared.consistency() == tier::cache) {
            continue;
        }
        slot->tiers().cell.refresh();
        if (slot->tiers().cell.epoch().where == tier::consensus && !has_group) {
            work->lacks_consensus_fields = true;
        } else {
            reads.push_back(save_field(std::move(slot), work->members, &item));
        }
    }
    co_await net::when_all(std::move(reads));
    const net::semaphore::permit turn = co_await work->turn.acquire();
    // Large fields get items of their own, since a restore writes all fields of an item at once.
    for (crdt::byte_reader rest(item.bytes()); rest.remaining() > 0;) {
        const std::span<const std::byte> all = item.bytes().last(rest.remaining());
        while (rest.remaining() > 0 &&
               all.size() - rest.remaining() < replication::detail::backup_item_bytes) {
            static_cast<void>(saved_object::read(rest));
        }
        co_await work->out.add(backup_item::objects, all.first(all.size() - rest.remaining()));
    }
    co_await net::next_turn();
}

// --- Restoring.

net::task<> field_backup::restore(std::span<const std::byte> objects, restore_rules rules,
                                  restore_result& counts) {
    std::vector<net::task<>> writes;
    for (crdt::byte_reader in(objects); in.remaining() > 0;) {
        writes.push_back(restore_field(saved_object::read(in), rules, counts));
    }
    co_await net::when_all(std::move(writes));
}

net::task<> field_backup::restore_field(saved_object saved, restore_rules rules, restore_result& counts) {
    const std::shared_ptr<field_slot> slot = open_(saved.key);
    std::string obstacle = "it is not in the schema";
    if (slot != nullptr) {
        try {
            const auto count = co_await write_field(slot.get(), saved, rules);
            ++(counts.*count);
            co_return;
        } catch (const refusal& why) {
            obstacle = why.what();
        }
    }
    ++counts.skipped[fmt::format("field {}: {}", field_slot::field_in(saved.key), obstacle)];
}

} // namespace phoenix::replication::agents::detail
