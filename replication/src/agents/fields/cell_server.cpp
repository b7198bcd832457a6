#include "agents/fields/cell_server.hpp"

#include <phoenix/replication/error.hpp>

#include "agents/fields/value_register.hpp"
#include "shard/store/prefix_walk.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace phoenix::replication::agents::detail {

namespace {

/// Further borrowers are told to wait, without a place in line.
constexpr std::size_t lent_cells_max = 65'536;
constexpr std::size_t borrowers_max = 1024;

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

[[nodiscard]] cell_version version_in(const object_store& store, const stored_object* found) noexcept {
    return {store.self(), found != nullptr ? found->changed() : 0, store.changes(),
            found != nullptr ? store.table().rebuilds() : 0};
}

[[nodiscard]] std::string start_of(const stored_object& unpacked) {
    crdt::byte_writer out;
    static_cast<const unpacked_object&>(unpacked).write_start(out);
    return std::string(text_of(out.bytes()));
}

[[nodiscard]] std::string start_of_new_cell(const object_store& store, const object_type& type) {
    const std::unique_ptr<unpacked_object> fresh = type.create({});
    fresh->start_above(store.erased_numbers());
    return start_of(*fresh);
}

} // namespace

void check_cell_change(object_store& store, const object_type& type, std::string_view key) {
    if (!store.can_change(type, key)) [[unlikely]] {
        store.check_change(type, key);
    }
    if (store.is_time_provisional()) [[unlikely]] {
        if (const stored_object* const found = store.find_object(type, key)) {
            store.deadlines().check_start_anew(*found, found->deadline());
        }
    }
}

void observe_stamp(object_store& store, const crdt::timestamp& stamp) {
    if (crdt::hybrid_clock& clock = store.timestamps(); clock.accepts(stamp, store.wall_time())) {
        clock.restore(stamp);
    }
}

encoded_state in_latest_version(const object_type& type, std::uint64_t version, std::string_view state) {
    const encoded_view bytes = view_of(state);
    if (version == type.id()) {
        return {bytes.begin(), bytes.end()};
    }
    if (version == 0 || version != type.previous_id()) {
        throw_error(errc::schema_mismatch,
                    fmt::format("expected a known version of the type {}", type.name()));
    }
    return type.conversion()->from_previous(bytes);
}

void cell_server::serve(keyspace& space) {
    if (operations_.fetch != 0) {
        return;
    }
    raw_keyspace& raw = raw_keyspace::of(space);
    operations_.fetch = raw.define_raw("phoenix.cell.fetch", [this](const operation_call& call) {
        const auto request = crdt::decode<cell_request>(call.argument);
        return operation_effect{.value = crdt::encode(fetch(call.objects, call.key, request))};
    });
    operations_.commit = raw.define_raw("phoenix.cell.commit", [this](const operation_call& call) {
        const auto change = crdt::decode<cell_commit>(call.argument);
        return operation_effect{.value = crdt::encode(commit(call.objects, call.key, change))};
    });
    operations_.barrier = raw.define_raw("phoenix.cell.barrier", [this](const operation_call& call) {
        const auto wanted = crdt::decode<cell_barrier>(call.argument);
        if (wanted.awaits_disk && !has_disk_) {
            throw_error(errc::unavailable, fmt::format("node {} has no disk", call.objects.self().node));
        }
        return operation_effect{.has_own_delta = wanted.has_own_delta, .awaits_disk = wanted.awaits_disk};
    });
    operations_.scan = raw.define_raw("phoenix.cell.scan", [this](const operation_call& call) {
        return operation_effect{.value =
                                    crdt::encode(scan(call.objects, crdt::decode<cell_scan>(call.argument)))};
    });
}

// --- Reads and changes.

const field_definition& cell_server::field_of(std::string_view key, std::uint64_t type) const {
    const field_definition* const field = schema_.find_field(field_slot::field_in(key));
    if (field == nullptr || (type != field->stored->id() && type != field->stored->previous_id())) {
        throw_error(errc::schema_mismatch,
                    "expected that the replica declares the field, with the same type");
    }
    return *field;
}

cell_report cell_server::fetch(object_store& store, std::string_view key, const cell_request& request) {
    const object_type& type = *field_of(key, request.type).stored;
    const stored_object* const found = store.find_object(type, key);
    cell_report report{.version = version_in(store, found)};
    if (request.borrower != 0) {
        check_cell_change(store, type, key);
        turn* const granted = take_turn(key, request);
        if (granted == nullptr) {
            report.is_busy = true;
            return report;
        }
        granted->lent = report.version;
        granted->barriers_answered = store.barriers_answered();
        report.start =
            found != nullptr ? start_of(store.lend(found->index())) : start_of_new_cell(store, type);
    }
    if (found != nullptr && !request.known.has_state_of(report.version)) {
        crdt::byte_writer out;
        report.type = store.write_state(*found, out);
        report.state = text_of(out.bytes());
    }
    report.cluster_time = store.wall_time();
    report.stamp = store.stamp();
    report.has_disk = has_disk_;
    report.is_disk_full = store.is_disk_full();
    report.is_memory_full = store.is_memory_full();
    return report;
}

cell_version cell_server::commit(object_store& store, std::string_view key, const cell_commit& change) {
    const field_definition& field = field_of(key, change.type);
    const object_type& type = *field.stored;
    const stored_object* const found = store.find_object(type, key);
    const auto line = lines_.find(key);
    turn* const own = line != lines_.end() && line->second.front().borrower == change.borrower
                          ? &line->second.front()
                          : nullptr;

    const bool is_unchanged = change.base.has_state_of(version_in(store, found)) &&
                              (found != nullptr || change.start == start_of_new_cell(store, type));
    // The changes of other replicas are merely concurrent with the delta. After a barrier, however, they may
    // forget removals that the delta has not seen.
    const bool is_still_lent = own != nullptr && own->lent.has_state_of(change.base) &&
                               change.base.change != 0 && change.base.copy == store.self() &&
                               found != nullptr && found->is_lent() &&
                               own->barriers_answered == store.barriers_answered();
    const bool has_expired =
        found != nullptr && found->is_expired(store.wall_time()) && !found->is_expired(change.cluster_time);
    if (!change.delta.empty() && (has_expired || (!is_unchanged && !is_still_lent))) {
        if (own != nullptr) {
            own->was_overtaken = true;
        }
        throw_error(errc::conflict, "the replica has changed the field meanwhile");
    }
    if (own != nullptr) {
        line->second.erase(line->second.begin());
        if (line->second.empty()) {
            lines_.erase(line);
        }
    }
    if (!change.delta.empty()) {
        check_cell_change(store, type, key);
        observe_stamp(store, change.stamp);
        field.cells->adopt(store, key, in_latest_version(type, change.type, change.delta));
    }
    cell_version after = version_in(store, store.find_object(type, key));
    after.change = is_unchanged ? after.change : cell_version::unknown;
    return after;
}

cell_page cell_server::scan(const object_store& store, const cell_scan& wanted) const {
    fields_by_name fields;
    for (const std::string& name : wanted.fields) {
        if (const field_definition* const field = schema_.find_field(name)) {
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

// --- Turns.

cell_server::turn* cell_server::take_turn(std::string_view key, const cell_request& request) {
    if (lines_.size() >= lent_cells_max && !lines_.contains(key)) {
        return nullptr;
    }
    std::vector<turn>& line = lines_[std::string(key)];
    auto own = std::ranges::find(line, request.borrower, &turn::borrower);
    if (own == line.end()) {
        if (line.size() >= borrowers_max) {
            return nullptr;
        }
        own = line.insert(line.end(), turn{request.borrower});
    }
    const auto longest = static_cast<std::uint64_t>(cell_request::turn_max.count());
    own->end = net::later(loop_.now(), std::chrono::microseconds(std::min(request.turn_us, longest)));
    drop_lapsed(line);
    return line.front().borrower == request.borrower ? &line.front() : nullptr;
}

bool cell_server::is_reserved(std::string_view key) const noexcept {
    const auto line = lines_.find(key);
    return line != lines_.end() && line->second.front().was_overtaken &&
           loop_.now() < line->second.front().end;
}

void cell_server::drop_lapsed(std::vector<turn>& line) const {
    std::erase_if(line, [this](const turn& each) { return each.end < loop_.now(); });
}

void cell_server::drop_lapsed_turns() {
    for (auto next = lines_.begin(); next != lines_.end();) {
        drop_lapsed(next->second);
        next = next->second.empty() ? lines_.erase(next) : std::next(next);
    }
}

} // namespace phoenix::replication::agents::detail
