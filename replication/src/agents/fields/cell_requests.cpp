#include "agents/fields/cell_requests.hpp"

#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/error.hpp>

#include "agents/fields/cell_operations.hpp"
#include "agents/fields/store_backend.hpp"
#include "agents/fields/value_register.hpp"
#include "shard/store/prefix_walk.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <map>

namespace phoenix::replication::agents::detail {

namespace {

/// A step is the look at one key. Decoding a cell counts as several.
constexpr std::size_t scan_steps_max = 4096;
constexpr std::size_t steps_per_decoding = 4;

using fields_by_name = std::map<std::string_view, const field_definition*>;

/// Adds a cell to the page if it has a value, and a conflict if that is wanted.
void offer_to_page(const stored_object& cell, const field_definition& field, const cell_scan& wanted,
                   std::uint64_t now, cell_page& page) {
    const value_rules& rules = field.values;
    const cell_type::summary found = field.cells->summarize(cell);
    if (!found.is_empty && now < found.deadline &&
        (!wanted.wants_conflicts || (rules.may_conflict() && !resolve(cell, rules).conflict.empty()))) {
        page.keys.emplace_back(cell.key());
    }
}

/// Searches the fields in the order of their names, and the cells of each in the order of their ids.
[[nodiscard]] cell_page scan_prefix(const object_store& store, const fields_by_name& fields,
                                    const cell_scan& wanted) {
    cell_page page{.copy = store.self()};
    const std::uint64_t now = store.wall_time();
    std::size_t budget = scan_steps_max;
    const std::string_view resumed = field_slot::field_in(wanted.last_key);
    for (auto next = fields.lower_bound(resumed); next != fields.end(); ++next) {
        const auto& [name, field] = *next;
        if (!field->has_cells()) {
            continue;
        }
        const std::string after = name == resumed ? wanted.last_key : field_slot::key_of(name, wanted.after);
        prefix_walk walk =
            prefix_walk::ascending(*field->stored, field_slot::key_of(name, wanted.prefix), after);
        const stored_object* cell = nullptr;
        while ((cell = walk.next(store.table(), budget)) != nullptr &&
               (wanted.before.empty() || field_slot::agent_in(cell->key()) < wanted.before)) {
            if (!cell->is_removed()) {
                budget -= std::min(budget, steps_per_decoding);
                offer_to_page(*cell, *field, wanted, now, page);
            }
        }
        if (cell == nullptr && !walk.is_done()) {
            page.next = wanted.next + 1;
            page.last_key = walk.after().value_or(after);
            break;
        }
    }
    return page;
}

/// Throws errc::schema_mismatch unless the key names a field of this type.
[[nodiscard]] const field_definition& requested_field(const field_context& context, std::string_view key,
                                                      std::uint64_t type) {
    const field_definition* const field = context.declared.find_field(field_slot::field_in(key));
    if (field == nullptr || !field->has_cells() || field->name == key || type == 0 ||
        (type != field->stored->id() && type != field->stored->previous_id())) {
        throw_error(errc::schema_mismatch,
                    "expected that the replica declares the field, with the same type");
    }
    return *field;
}

[[nodiscard]] cell_version version_in(const object_store& store, const object_type& type,
                                      std::string_view key) {
    cell_version version{.copy = store.self(), .as_of = store.changes()};
    if (const stored_object* const found = store.find_object(type, key)) {
        version.change = found->changed();
        version.collections = store.table().rebuilds();
        version.is_expired = found->is_expired(store.wall_time());
    } else if (type.needs_closings()) {
        version.collections = store.barriers_answered();
    }
    return version;
}

[[nodiscard]] cell_report read_cell(const field_context& context, const operation_call& call) {
    const auto request = crdt::decode<cell_request>(call.argument);
    const object_type& type = *requested_field(context, call.key, request.type).stored;
    cell_report report{.version = version_in(call.objects, type, call.key), .stamp = call.objects.stamp()};
    if (report.version.change != 0 && !request.known.has_state_of(report.version)) {
        crdt::byte_writer out;
        report.type = call.objects.write_state(*call.objects.find_object(type, call.key), out);
        report.state = text_of(out.bytes());
    }
    if (request.loan_ms > 0) {
        const std::chrono::milliseconds time(std::min(request.loan_ms, cell_request::loan_ms_max));
        report.version.dots_floor = call.objects.lend_dots(type, net::later(context.loop.now(), time));
        report.version.dots_forgotten = call.objects.dots().forgotten;
    }
    return report;
}

[[nodiscard]] std::unique_ptr<field_operation> requested_operation(field_slot& slot, const cell_edit& edit) {
    if (edit.what == cell_edit::action::remove) {
        slot.check_removable().throw_if_failed();
        return std::make_unique<field_removal>(slot);
    }
    if (edit.what == cell_edit::action::deadline && edit.parts.size() == 1) {
        return std::make_unique<field_expiry>(slot, crdt::decode<std::uint64_t>(view_of(edit.parts.front())));
    }
    return slot.operation_for(edit);
}

[[nodiscard]] cell_written write_cell(const field_context& context, const operation_call& call) {
    auto request = crdt::decode<cell_write>(call.argument);
    const field_definition& field = requested_field(context, call.key, request.type);
    cell_edit& edit = request.edit;
    cell_written reply{.replica = call.objects.self().node};
    const bool is_delta = edit.what == cell_edit::action::delta;
    // Only states can be converted from the previous version.
    const bool is_previous = request.type != field.stored->id();
    reply.needs_state = is_previous && edit.what == cell_edit::action::operations;
    if (request.condition) {
        const cell_version present = version_in(call.objects, *field.stored, call.key);
        reply.needs_state |=
            !present.has_state_of(*request.condition) || present.is_expired != request.condition->is_expired;
        if (present.copy == request.condition->copy) {
            const bool is_in_time = call.objects.redeem_dots(request.condition->dots_floor);
            reply.needs_state |= is_delta && !is_in_time;
        }
    } else if (is_delta) {
        throw_error(errc::invalid_request, "expected a delta with the state from which it was computed");
    }
    if (reply.needs_state) {
        return reply;
    }
    if (is_previous && is_delta && !edit.parts.empty()) {
        edit.parts.front() = field.values.conversion->up(edit.parts.front());
    }
    observe_stamp(call.objects, edit.stamp);
    const std::shared_ptr<field_slot> slot = context.open(call.key);
    crdt::dot_clock& dots = call.objects.dots();
    const scope_exit restore([&dots, floor = dots.floor] { dots.floor = std::max(dots.floor, floor); });
    if (is_delta) {
        // If the cell has expired, both nodes clear it before the edit, and must use the same dots for that.
        dots.floor = request.condition->dots_floor;
        dots.last = std::max(dots.last, dots.floor + request.borrowed_dots);
    }
    try {
        const std::unique_ptr<field_operation> change = requested_operation(*slot, edit);
        // The keyspace has checked the memory.
        reply.has_own_delta =
            static_cast<store_backend&>(slot->backend()).apply(*change, {request.writer, request.time}, true);
        reply.is_modification = change->is_modification;
    } catch (const refusal& why) {
        throw std::system_error(why.error, why.what());
    }
    return reply;
}

} // namespace

void observe_stamp(object_store& store, const crdt::timestamp& stamp) {
    if (crdt::hybrid_clock& clock = store.timestamps(); clock.accepts(stamp, store.wall_time())) {
        clock.restore(stamp);
    }
}

void define_cell_requests(keyspace& space, field_context& context) {
    raw_keyspace& raw = raw_keyspace::of(space);
    context.requests.read = raw.define_raw("phoenix.cell.read", [&context](const operation_call& call) {
        return operation_effect{.value = crdt::encode(read_cell(context, call))};
    });
    context.requests.write = raw.define_raw("phoenix.cell.write", [&context](const operation_call& call) {
        return operation_effect{.value = crdt::encode(write_cell(context, call))};
    });
    context.requests.barrier = raw.define_raw("phoenix.cell.barrier", [&context](const operation_call& call) {
        const auto wanted = crdt::decode<cell_barrier>(call.argument);
        if (wanted.awaits_disk && !context.has_disk) {
            throw_error(errc::unavailable, fmt::format("node {} has no disk", call.objects.self().node));
        }
        return operation_effect{.has_own_delta = wanted.has_own_delta, .awaits_disk = wanted.awaits_disk};
    });
    context.requests.scan = raw.define_raw("phoenix.cell.scan", [&context](const operation_call& call) {
        const auto wanted = crdt::decode<cell_scan>(call.argument);
        return operation_effect{.value = crdt::encode(scan_cells(context.declared, call.objects, wanted))};
    });
}

cell_page scan_cells(const schema& declared, const object_store& store, const cell_scan& wanted) {
    fields_by_name fields;
    for (const std::string& name : wanted.fields) {
        if (const field_definition* const field = declared.find_field(name)) {
            fields.emplace(name, field);
        }
    }
    // Searches for conflicts have no prefix, and must not make the store sort its keys.
    if (!wanted.prefix.empty()) {
        return scan_prefix(store, fields, wanted);
    }
    cell_page page{.copy = store.self()};
    const std::uint64_t now = store.wall_time();
    std::size_t index = wanted.copy == page.copy ? std::min<std::uint64_t>(wanted.next, store.indices()) : 0;
    for (std::size_t steps = 0; (index = store.table().find_present(index)) != no_index; ++index, ++steps) {
        if (steps >= scan_steps_max) {
            page.next = index;
            break;
        }
        const stored_object& object = store.at(index);
        const auto field = fields.find(field_slot::field_in(object.key()));
        const std::string_view id = field_slot::agent_in(object.key());
        if (field == fields.end() || field->second->stored != &object.type() || id <= wanted.after ||
            (!wanted.before.empty() && id >= wanted.before)) {
            continue;
        }
        steps += steps_per_decoding;
        offer_to_page(object, *field->second, wanted, now, page);
    }
    return page;
}

} // namespace phoenix::replication::agents::detail
