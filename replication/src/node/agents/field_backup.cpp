#include "node/agents/field_backup.hpp"

#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/when_all.hpp>

#include "agents/fields/field_cell.hpp"
#include "agents/fields/raft_backend.hpp"
#include "node/backup/object_parts.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <limits>
#include <optional>
#include <set>
#include <utility>

namespace phoenix::replication::agents::detail {

namespace {

using replication::detail::backup_catalog;
using replication::detail::backup_item;
using replication::detail::backup_run;
using replication::detail::backup_timeout;
using replication::detail::backup_writer;
using replication::detail::object_home;
using replication::detail::restore_run;
using replication::detail::saved_object;

constexpr std::size_t concurrent_fields = 64;
constexpr std::size_t group_keys_per_turn = 4096;

/// The state of a saved_object for a field.
struct saved_field {
    static constexpr std::uint64_t never = std::numeric_limits<std::uint64_t>::max();

    /// In cluster time; 0 for any deadline in the tier `consensus`, since such a field may be a lease.
    std::uint64_t deadline = never;
    encoded_view state = {};

    void write(crdt::byte_writer& out) const {
        // The sum wraps for `never`.
        out.write_varint(deadline + 1);
        out.write_raw(state);
    }

    /// The result points into the input.
    [[nodiscard]] static saved_field read(crdt::byte_reader in) {
        // The elements of a braced list are evaluated in order.
        return {in.read_varint() - 1, in.read_raw(in.remaining())};
    }
};

[[nodiscard]] bool is_in_group(const field_context& context) {
    const raft::group_status now = context.group.status();
    return now.members.has(now.self);
}

/// Returns null unless the field is in a keyspace.
[[nodiscard]] const field_cell* placed_cell_of(const field_slot& slot) {
    const field_cell* const cell = slot.find_cell();
    return cell != nullptr && cell->home().space() != nullptr ? cell : nullptr;
}

/// Like result::throw_if_failed(), but names the shard of a placed cell.
void expect_answer(const result<>& status, const field_cell* placed) {
    if (!status && placed != nullptr) {
        throw std::system_error(status.error,
                                fmt::format("shard {} of keyspace '{}': {}", placed->home().shard(),
                                            placed->home().space()->options().name, status.reason));
    }
    status.throw_if_failed();
}

/// Returns backup_run::level_of(). The node has already fetched the ordinary objects.
[[nodiscard]] std::optional<consistency_level> level_in(const backup_run& run, const cell_home& home) {
    return home.space() != nullptr ? run.level_of(home.space()->options().name, home.shard())
                                   : consistency_level::local;
}

[[nodiscard]] object_home home_in(const backup_catalog& catalog, const cell_home& home) {
    return {home.space() != nullptr ? catalog.keyspaces.at(home.space()->options().name).get() : nullptr,
            home.shard()};
}

/// Appends a field as a saved_object, unless it is empty. `has_quorum` is false if the Raft group has no majority.
[[nodiscard]] net::task<> save_field(std::shared_ptr<field_slot> slot, backup_run* run, bool has_quorum,
                                     crdt::byte_writer* out) {
    const field_cell* const cell = placed_cell_of(*slot);
    const consistency_level level =
        cell != nullptr ? level_in(*run, cell->home()).value() : consistency_level::local;
    const std::optional<field_source> held =
        slot->where() == tier::consensus && !has_quorum ? slot->held() : std::nullopt;
    result<field_source> found = result<field_source>::ok(held.value_or(field_source()));
    if (!held) {
        found = co_await slot->locate(level, backup_timeout);
    }
    expect_answer(found, cell);
    const cell_type& cells = *slot->definition().cells;
    saved_field saved{saved_field::never, found.value.bytes};
    encoded_state in_cell;
    if (const stored_object* const object = found.value.object) {
        saved.state = in_cell = cells.state_of(*object);
        saved.deadline = cells.summarize(*object).deadline;
    } else if (const auto* const agreed = slot->context().agreed.records().find(slot->key());
               agreed != nullptr && agreed->deadline) {
        saved.deadline = 0;
    }
    if (!cells.is_empty(saved.state)) {
        crdt::byte_writer state;
        saved.write(state);
        saved_object{slot->definition().stored->id(), slot->key(), state.bytes()}.write(*out);
    }
    if (!level.is_local()) {
        run->seen.merge(cell->shown_token());
    }
}

/// Applies a field_slot::write_again() with the saved deadline, unless the field has gained a value meanwhile.
class guarded_restoration final : public field_operation {
public:
    /// Thrown before the field is changed.
    struct has_value {};

    guarded_restoration(const field_definition& field, std::unique_ptr<field_operation> write,
                        std::uint64_t deadline, bool overwrite, bool has_room) noexcept
        : field_(field), write_(std::move(write)), deadline_(deadline), overwrite_(overwrite),
          has_room_(has_room) {}

    [[nodiscard]] bool may_add_data() const noexcept override { return !has_room_; }

    /// Local fields are not restored.
    void apply_locally(const crdt::replica_id& /*writer*/) override {}

    void apply_to_cell(const cell_change& context) override {
        if (context.before != nullptr && !overwrite_ && !field_.cells->summarize(*context.before).is_empty &&
            !context.before->is_expired(context.now)) {
            throw has_value();
        }
        if (context.before != nullptr && !field_.cells->is_removable() &&
            !field_.cells->summarize(*context.before).is_empty) {
            // The saved state is joined, so it needs a new generation.
            field_.cells->remove(context.store, *context.before);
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
    /// True if a replica has passed backup_catalog::check_room(), whose limit is higher than that of updates.
    bool has_room_;
};

/// Returns field_slot::write_again() for a state of the version `type`. Throws `refusal`.
[[nodiscard]] std::unique_ptr<field_operation> write_of(field_slot& slot, std::uint64_t type,
                                                        encoded_view state) {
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
        throw refusal(errc::invalid_request, "its type needs restore_traits");
    }
    return write;
}

/// Throws `refusal` if a failure concerns only this field, and otherwise std::system_error.
void expect_applied(const result<>& status, const field_slot& slot) {
    const std::string_view key = slot.key();
    if (status.error == errc::invalid_request || status.error == errc::unsupported_type ||
        status.error == errc::schema_mismatch || status.error == errc::limit_exceeded ||
        status.error == errc::invalid_options || status.error == errc::busy) {
        // Without the key, equal reasons are counted together.
        throw refusal(status.error,
                      status.reason.substr(status.reason.starts_with(key) ? key.size() + 2 : 0));
    }
    if (status.outcome != outcome::unconfirmed) {
        expect_answer(status, placed_cell_of(slot));
    }
}

/// Returns the counter of restore_result to which the field adds. Throws like expect_applied().
[[nodiscard]] net::task<std::uint64_t restore_result::*>
write_field(const backup_catalog* catalog, field_slot* slot, saved_object object, restore_run* run) {
    const bool overwrite = run->rules.overwrite;
    const saved_field saved = saved_field::read(crdt::byte_reader(object.state));
    const field_definition& field = slot->definition();
    if (saved.deadline <= slot->context().store.wall_time()) {
        co_return &restore_result::expired;
    }
    if (saved.deadline >= restore_step::markers_begin && saved.deadline <= restore_step::markers_end) {
        throw refusal(errc::invalid_request, replication::detail::saved_unfinished);
    }
    if (!slot->is_shared()) {
        throw refusal(errc::invalid_request,
                      fmt::format("it is in the tier {} now", to_string(slot->where())));
    }
    const field_cell* const cell = placed_cell_of(*slot);
    const consistency_level level = cell != nullptr ? consistency_level::majority : consistency_level::local;
    const result<field_source> found = co_await slot->locate(level, backup_timeout);
    expect_answer(found, cell);
    const bool is_agreed = slot->where() == tier::consensus;
    if (slot->has_value() && (is_agreed || !overwrite)) {
        co_return &restore_result::present;
    }
    if (is_agreed && (saved.deadline != saved_field::never || field.declared.ttl())) {
        co_return &restore_result::expired;
    }
    // The removal would stay if the previous version of the type then failed to express the saved state.
    if (slot->has_value() && !field.cells->is_removable() &&
        slot->context().store.version_of(*field.stored) != field.stored->id()) {
        throw refusal(errc::unsupported_type, "it cannot be overwritten until the upgrade is finalized");
    }
    const auto write = [&](bool has_room) {
        return slot->update(std::make_unique<guarded_restoration>(field,
                                                                  write_of(*slot, object.type, saved.state),
                                                                  saved.deadline, overwrite, has_room),
                            consistency_level::local, backup_timeout);
    };
    try {
        result<> written = co_await write(false);
        if (written.error == errc::memory_full && slot->find_cell() != nullptr) {
            const object_home home = home_in(*catalog, slot->find_cell()->home());
            co_await run->parts.until_room(home);
            written = co_await write(true);
        }
        expect_applied(written, *slot);
    } catch (const guarded_restoration::has_value&) {
        co_return &restore_result::present;
    }
    if (cell != nullptr) {
        run->seen.merge(cell->shown_token());
    }
    co_return &restore_result::restored;
}

} // namespace

field_backup::field_backup(backup_catalog& catalog, field_context& context, const schema& declared,
                           slot_opener open)
    : catalog_(catalog), context_(context), declared_(declared), open_(std::move(open)) {
    for (const auto& field : declared.fields()) {
        if (field->cells->has_parts()) {
            catalog.object_restorers[field->stored->id()] = {std::bind_front(&field_backup::write_part, this),
                                                             field->is_restore_idempotent};
        }
    }
}

// --- Saving.

struct field_backup::saving {
    backup_writer& out;
    backup_run& run;
    bool has_quorum = true;
    std::vector<std::string> waiting = {};
    /// The keys of the large fields. They come last, since the parts of one field must be adjacent.
    std::set<std::string> large = {};
    /// Held while an item is added, since several shards are searched at once.
    net::semaphore turn{1};
};

net::task<> field_backup::save(backup_writer& out, backup_run& run) {
    saving work{out, run};
    std::vector<const field_definition*> fields;
    bool needs_group = false;
    for (const auto& field : declared_.fields()) {
        needs_group = needs_group || field->declared.consistency() == tier::consensus;
        if (field->has_cells()) {
            fields.push_back(field.get());
        }
    }
    if (needs_group) {
        co_await save_group(&work);
    }
    const auto visit = [this, &work](std::string key) {
        return offer(std::move(key), &work);
    };
    for (int pass = 0; pass < 2; ++pass) {
        const bool is_local = pass == 1;
        std::vector<cell_home> homes = cell_home::all_of(context_, fields);
        std::erase_if(homes, [&](const cell_home& home) {
            const std::optional<consistency_level> level = level_in(run, home);
            return !level || level->is_local() != is_local;
        });
        cell_search search{fields,
                           {},
                           is_local ? consistency_level::local : consistency_level::majority,
                           backup_timeout,
                           visit};
        co_await search.run_in(context_, homes);
    }
    co_await save_waiting(&work);
    co_await save_large(&work);
}

net::task<> field_backup::save_or_defer(std::shared_ptr<field_slot> slot, saving* work,
                                        crdt::byte_writer* item) {
    const field_definition& field = slot->definition();
    if (field.has_cells() && field.cells->has_parts()) {
        const object_home home = home_in(catalog_, slot->find_cell()->home());
        const std::uint64_t type = context_.store.version_of(*field.stored);
        const std::string& key = slot->key();
        const bool is_large = co_await work->run.parts.is_large(home, type, key);
        if (is_large) {
            work->large.insert(key);
            co_return;
        }
    }
    co_await save_field(slot, &work->run, work->has_quorum, item);
}

net::task<> field_backup::save_large(saving* work) {
    for (const std::string& key : work->large) {
        const field_definition& field = *declared_.find_field(field_slot::field_in(key));
        const cell_home place = cell_home::of(context_, field, key);
        const object_home home = home_in(catalog_, place);
        const std::uint64_t type = context_.store.version_of(*field.stored);
        // The token names the writes that the survey of the shards has found at a majority.
        causal_token* const seen = level_in(work->run, place).value().is_local() ? nullptr : &work->run.seen;
        co_await work->run.parts.save(home, type, key, work->out, seen);
    }
}

net::task<> field_backup::save_group(saving* work) {
    if (!is_in_group(context_)) {
        work->run.omit("the consensus fields, since this node is not in their group");
        co_return;
    }
    const result<> fresh = co_await context_.group.catch_up(backup_timeout);
    work->has_quorum = fresh.is_ok();
    if (!fresh && !has_copy_of(context_.group)) {
        work->run.omit("the consensus fields: " + fresh.reason);
        co_return;
    }
    if (!fresh) {
        work->run.omit("recent writes of the consensus fields: " + fresh.reason);
    }
    const std::vector<std::string> agreed = co_await keys_in_group();
    for (const std::string& key : agreed) {
        co_await offer(key, work);
    }
}

net::task<std::vector<std::string>> field_backup::keys_in_group() {
    std::vector<std::string> keys;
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
    work->waiting.push_back(std::move(key));
    if (work->waiting.size() >= concurrent_fields) {
        co_await save_waiting(work);
    }
}

net::task<> field_backup::save_waiting(saving* work) {
    crdt::byte_writer item;
    std::vector<net::task<>> reads;
    for (const std::string& key : std::exchange(work->waiting, {})) {
        if (std::shared_ptr<field_slot> slot = open_(key); slot != nullptr && slot->is_shared()) {
            reads.push_back(save_or_defer(std::move(slot), work, &item));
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

void field_backup::plan(const saved_object& saved, restore_run& run) {
    // The Raft group orders the writes of the fields without cells.
    const field_definition* const field = declared_.find_field(field_slot::field_in(saved.key));
    if (field == nullptr || !field->has_cells()) {
        return;
    }
    run.needs_lock = run.needs_lock || !field->is_restore_idempotent;
    if (const cell_home home = cell_home::of(context_, *field, saved.key); home.space() != nullptr) {
        run.shards[home.space()->options().name].insert(home.shard());
    }
}

result<object_home> field_backup::home_of(const saved_object& saved) {
    const std::string_view name = field_slot::field_in(saved.key);
    const field_definition* const field = declared_.find_field(name);
    std::string obstacle;
    if (field == nullptr) {
        obstacle = "it is not in the schema";
    } else if (!field->has_cells()) {
        obstacle = fmt::format("it is in the tier {} now, which takes no large value",
                               to_string(field->declared.consistency()));
    } else if (context_.store.types().find(saved.type) != field->stored) {
        obstacle = "the saved value has another type";
    } else {
        return result<object_home>::ok(home_in(catalog_, cell_home::of(context_, *field, saved.key)));
    }
    return result<>::rejected(errc::invalid_request, fmt::format("field {}: {}", name, obstacle));
}

std::string field_backup::write_part(const restore_target& target, const stored_object& saved,
                                     const restore_step& step) {
    const field_definition* const field = declared_.find_field(field_slot::field_in(saved.key()));
    if (field == nullptr || field->stored != &saved.type()) {
        return "a replica does not declare the field with this type";
    }
    std::uint64_t deadline = step.marker != 0 ? step.marker : saved.deadline();
    if (const auto ttl = field->declared.ttl(); ttl && deadline == saved_field::never) {
        // As in field_cell::deadline_after_update().
        deadline = (target.objects.wall_time() + static_cast<std::uint64_t>(ttl->count())) / 2 * 2;
    }
    field->cells->write_part(target.objects, saved, step.replaces, deadline,
                             {context_.store.self().node, context_.next_write_time()});
    return {};
}

net::task<> field_backup::restore(std::span<const std::byte> objects, restore_run& run) {
    std::vector<net::task<>> writes;
    for (crdt::byte_reader in(objects); in.remaining() > 0;) {
        writes.push_back(restore_field(saved_object::read(in), run));
    }
    co_await net::when_all(std::move(writes));
}

net::task<> field_backup::restore_field(saved_object saved, restore_run& run) {
    restore_result& counts = run.counts;
    const std::shared_ptr<field_slot> slot = open_(saved.key);
    std::string obstacle = "it is not in the schema";
    if (slot != nullptr) {
        try {
            const auto count = co_await write_field(&catalog_, slot.get(), saved, &run);
            ++(counts.*count);
            co_return;
        } catch (const refusal& why) {
            obstacle = why.what();
        }
    }
    ++counts.skipped[fmt::format("field {}: {}", field_slot::field_in(saved.key), obstacle)];
}

} // namespace phoenix::replication::agents::detail
