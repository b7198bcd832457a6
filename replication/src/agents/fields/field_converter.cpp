#include "agents/fields/field_converter.hpp"

#include <phoenix/net/background.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/detail/agents/field_base.hpp>
#include <phoenix/replication/error.hpp>

#include "agents/fields/field_cell.hpp"
#include "agents/fields/raft_backend.hpp"
#include "agents/fields/value_register.hpp"
#include "base/failure.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <exception>
#include <optional>

namespace phoenix::replication::agents::detail {

namespace {

constexpr std::chrono::milliseconds conversion_interval(200);
constexpr std::size_t concurrent_conversions_max = 128;
/// The steps of background work for looking at a key, and for starting its conversion.
constexpr std::size_t steps_per_visit = 16;
constexpr std::size_t steps_per_conversion = 100;

/// Starts the tasks within the loop's time for background work, and waits for them.
[[nodiscard]] net::task<> start_gradually(net::scope& children, std::vector<net::task<>>* conversions) {
    net::loop& here = co_await net::this_loop();
    net::background_slice slice(here.background());
    for (net::task<>& each : *conversions) {
        children.spawn(std::move(each));
        if (slice.spend(steps_per_conversion)) {
            co_await net::next_turn();
        }
    }
    co_await children.join();
}

[[nodiscard]] bool has_previous_value(const value_register& stored, const value_rules& rules) {
    return std::ranges::any_of(stored.siblings(),
                               [&](const auto& each) { return each.value.type == rules.previous_type; });
}

/// Writes the present value again, with its original time and deadline.
class field_rewrite final : public field_operation {
public:
    explicit field_rewrite(const field_slot& slot) noexcept : slot_(slot), rules_(slot.definition().values) {
        is_modification = false;
    }

    /// A local value is never encoded in the previous version.
    void apply_locally(const crdt::replica_id& /*writer*/) override {}

    void apply_to_cell(const cell_change& context) override {
        const cell<value_register>& before = cell_type_of<value_register>::cell_in(*context.before);
        const written_value next = rewritten(before.state());
        context.store.edit<cell<value_register>>(
            slot_.key(), [&](const cell<value_register>::editor& target) {
                target.change(0, before.deadline(), {}, [&](value_register& state, value_register& delta) {
                    delta.join(state.set(target.here, next, *state.written_at()));
                });
            });
    }

    encoded_state apply_to_raft(encoded_view bytes, const crdt::replica_id& writer) override {
        if (rules_.previous_type != 0) {
            if (auto stored = decode_state<value_register>(bytes); has_previous_value(stored, rules_)) {
                (void)stored.set(writer, rewritten(stored), *stored.written_at());
                return crdt::encode(stored);
            }
        }
        // The state of a CRDT was converted when it was read.
        return {bytes.begin(), bytes.end()};
    }

private:
    [[nodiscard]] written_value rewritten(const value_register& stored) const {
        const resolved_value found = resolve(stored, rules_, slot_.key());
        if (!found.conflict.empty() || !found.has_expected_type) {
            throw refusal(errc::conflict, "resolve its conflict first");
        }
        return next_write(stored, rules_, found, written_value::converter, write_kind::set, *found.bytes);
    }

    const field_slot& slot_;
    const value_rules& rules_;
};

} // namespace

void field_converter::declare(const schema& fields, format_catalog& formats) {
    for (const auto& field : fields.fields()) {
        if (field->declared.consistency() == tier::local) {
            continue;
        }
        format_declaration format{field->format, field->values.version, field->shape};
        if (field->values.conversion) {
            fields_.push_back(field.get());
            format.previous_shape = field->values.conversion->previous_shape;
            format.convert = [this, converted = field.get()] {
                return is_converted_ && std::ranges::count(finalized_, converted) > 0;
            };
        }
        formats.declare(std::move(format));
    }
}

net::task<> field_converter::run() {
    while (!fields_.empty()) {
        const std::vector<node_id> members = context_.schema.members();
        const std::ptrdiff_t rank = std::ranges::find(members, context_.store.self().node) - members.begin();
        co_await net::sleep_for(conversion_interval * std::min<std::ptrdiff_t>(rank + 1, 10));
        std::vector<const field_definition*> finalized = fields_;
        std::erase_if(finalized, [this](const field_definition* each) {
            return context_.formats->is_pending(each->format);
        });
        if (std::exchange(finalized_, finalized) != finalized) {
            is_converted_ = false;
            checked_.clear();
        }
        if (!finalized_.empty() && !context_.host.is_loading()) {
            const std::string failure = co_await failure_of(convert_all());
            if (!failure.empty()) {
                context_.loop.log(net::log_level::info, "fields", "field_conversion_delayed",
                                  "the conversion of fields is delayed: " + failure, {{"reason", failure}});
            }
        }
    }
}

net::task<> field_converter::convert_all() {
    key_set keys;
    if (!is_converted_) {
        const auto complete = co_await context_.host.read_barrier(consistency_level::all, default_timeout);
        complete.throw_if_failed();
        co_await find_in_group(&keys);
    }
    bool is_clean = keys.empty();
    const std::vector<cell_home> homes = cell_home::all_of(context_, finalized_);
    checked_.resize(homes.size());
    for (std::size_t index = 0; index < homes.size(); ++index) {
        const bool is_shard_clean = co_await convert_shard(homes[index], &checked_[index]);
        is_clean = is_clean && is_shard_clean;
    }
    const cell_version no_copy;
    co_await convert_keys(std::move(keys), no_copy);
    is_converted_ = is_converted_ || is_clean;
}

net::task<bool> field_converter::convert_shard(cell_home home, cell_version* checked) {
    const auto deadline = [this] {
        return net::later(context_.loop.now(), default_timeout);
    };
    if (home.store() != nullptr && home.store()->self() != checked->copy) {
        *checked = {home.store()->self()};
    }
    if (home.store() != nullptr && !is_converted_) {
        co_await or_throw(home.read_barrier(consistency_level::all, deadline()));
    }
    if (home.store() == nullptr) {
        co_return !home.is_in_transit();
    }
    const cell_version stable{.copy = checked->copy, .as_of = home.store()->changes()};
    key_set keys;
    co_await find_in_store(home, *checked, &keys);
    if (keys.empty()) {
        *checked = stable;
        co_return true;
    }
    // After these barriers, any write that is concurrent with a rewrite has seen the old value, and so prevails.
    const write_receipt written = home.receipt();
    for (const field_definition* const field : finalized_) {
        co_await or_throw(
            home.acknowledge(*field->stored, written, false, consistency_level::all, deadline()));
    }
    co_await or_throw(home.read_barrier(consistency_level::all, deadline()));
    co_await convert_keys(std::move(keys), stable);
    co_return false;
}

net::task<> field_converter::convert_keys(key_set keys, cell_version stable) {
    while (!keys.empty()) {
        std::vector<net::task<>> work;
        while (!keys.empty() && work.size() < concurrent_conversions_max) {
            work.push_back(convert(keys.extract(keys.begin()).value(), stable));
        }
        co_await net::with_scope(&start_gradually, &work);
    }
}

net::task<> field_converter::find_in_store(cell_home home, cell_version since, key_set* keys) {
    net::background_slice slice(context_.loop.background());
    for (std::size_t index = 0;; ++index) {
        const object_store* const store = home.store();
        if (store == nullptr || store->self() != since.copy) {
            throw_error(errc::unavailable, "a shard has moved");
        }
        index = store->table().find_changed(index, since.as_of);
        if (index >= store->indices()) {
            break;
        }
        const stored_object& object = store->at(index);
        const auto holds = [&](const field_definition* field) {
            return &object.type() == field->stored &&
                   object.key().substr(0, object.key().find('/')) == field->name;
        };
        if (std::ranges::any_of(finalized_, holds) && is_outdated(object.key())) {
            keys->emplace(object.key());
        }
        if (slice.spend(steps_per_visit)) {
            co_await net::next_turn();
        }
    }
}

net::task<> field_converter::find_in_group(key_set* keys) {
    if (const raft::group_status group = context_.group.status();
        group.is_running && !group.members.has(group.self)) {
        co_return;
    }
    co_await or_throw(context_.group.catch_up());
    const auto& records = context_.agreed_copy.records();
    net::background_slice slice(context_.loop.background());
    for (const field_definition* const field : finalized_) {
        const std::string prefix = field_slot::key_of(field->name, "");
        for (auto next = records.lower_bound(prefix);
             next != records.end() && next->first.starts_with(prefix);) {
            const std::string key = next->first;
            if (is_outdated(key)) {
                keys->insert(key);
            }
            if (slice.spend(steps_per_visit)) {
                co_await net::next_turn();
                co_await or_throw(context_.group.catch_up(consistency_level::local));
            }
            next = records.lower_bound(key + '\0');
        }
    }
}

bool field_converter::is_outdated(std::string_view key) const {
    const std::shared_ptr<field_slot> slot = context_.open(key);
    const field_definition& field = slot->definition();
    const bool is_plain = field.values.previous_type != 0;
    if (field_cell* const cell = slot->find_cell()) {
        cell->refresh();
        const stored_object* const object = cell->is_here() ? cell->stored_value().object : nullptr;
        return is_plain && object != nullptr &&
               has_previous_value(cell_type_of<value_register>::cell_in(*object).state(), field.values);
    }
    const raft::kv_value* const found = context_.agreed_copy.find(key);
    if (found == nullptr) {
        return false;
    }
    const agreed_field agreed = decode_agreed(found->text);
    return is_plain ? has_previous_value(decode_state<value_register>(view_of(agreed.state)), field.values)
                    : agreed.type == field.stored->previous_id();
}

net::task<> field_converter::convert(std::string key, cell_version stable) {
    const std::shared_ptr<field_slot> slot = context_.open(key);
    if (!is_outdated(key)) {
        co_return;
    }
    const field_cell* const cell = slot->find_cell();
    const value_rules& rules = slot->definition().values;
    field_rewrite rewrite(*slot);
    result<> status;
    try {
        const net::monotonic_time deadline = net::later(context_.loop.now(), default_timeout);
        const call_options own_copy(consistency_level::local);
        status = co_await slot->locate(own_copy);
        object_store* const store = cell != nullptr ? cell->store() : nullptr;
        const stored_object* const object = status && store != nullptr && store->self() == stable.copy
                                                ? cell->stored_value().object
                                                : nullptr;
        if (status && slot->where() == tier::consensus) {
            tier_backend::pending_update commit =
                slot->backend().update(rewrite, {consistency_level::local, deadline});
            status = co_await std::move(*commit);
        } else if (object != nullptr && object->changed() <= stable.as_of && rules.previous_type != 0 &&
                   has_previous_value(cell_type_of<value_register>::cell_in(*object).state(), rules)) {
            rewrite.apply_to_cell({*store, object, 0, 0});
        }
    } catch (const refusal& why) {
        status = result<>::rejected(why.error, why.what());
    } catch (const std::system_error& e) {
        rethrow_if_canceled(e);
        status = result<>::rejected(e.code(), e.what());
    } catch (const std::exception& e) {
        // The program's conversion has failed. The old value stays until a release can convert it.
        status = result<>::rejected(errc::schema_mismatch, e.what());
    }
    if (!status) {
        context_.loop.log(net::log_level::warning, "fields", "field_not_converted",
                          fmt::format("the field {} is not converted yet: {}", key, status.reason),
                          {{"field", key}, {"reason", status.reason}});
    }
}

} // namespace phoenix::replication::agents::detail
