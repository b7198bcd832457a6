#include "agents/fields/conflict_watch.hpp"

#include "agents/fields/value_register.hpp"

#include <array>
#include <memory>
#include <optional>
#include <utility>

namespace phoenix::replication::agents::detail {

void conflict_watch::declare(const schema& fields) {
    for (const auto& field : fields.fields()) {
        if (field->values.may_conflict()) {
            for (const cell_home& home : cell_home::all_of(context_, std::array{field.get()})) {
                watched_.push_back({*field, home});
            }
        }
    }
}

void conflict_watch::follow_copies() {
    for (watched_cells& cells : watched_) {
        const object_store* const store = cells.home.store();
        const std::uint64_t copy = store != nullptr ? store->self().incarnation : 0;
        if (std::exchange(cells.copy, copy) == copy) {
            continue;
        }
        cells.changes.end();
        cells.open.clear();
        if (store != nullptr) {
            // The patches only name the cells to look at, so they need no copies of them. A program
            // that uses no prefixes itself must not pay for an order of its keys.
            cells.changes = cells.home.changes()->follow(
                {.type = cells.field.stored,
                 .key = field_slot::key_of(cells.field.name, {}),
                 .is_prefix = true,
                 .wants_expiry = true,
                 .snapshot = [](const stored_object&) { return std::unique_ptr<object_delta>(); },
                 .examines_all = true},
                [this, &cells](const replication::detail::shared_patch& patch) {
                    examine(cells, patch->key);
                });
        }
    }
}

void conflict_watch::examine(watched_cells& cells, const std::string& key) {
    const object_store* const store = cells.home.store();
    if (store == nullptr) {
        // The copy has stopped serving. If it resumes, follow_copies() searches it again.
        cells.copy = ~std::uint64_t{0};
        return;
    }
    const stored_object* const object = store->find_object(*cells.field.stored, key);
    const value_rules& rules = cells.field.values;
    const std::optional<field_conflict> found = object != nullptr && !object->is_expired(store->wall_time())
                                                    ? conflict_in(resolve(*object, rules), rules, key)
                                                    : std::nullopt;
    if (!found) {
        cells.open.erase(key);
    } else if (std::exchange(cells.open[key], *found).ticket != found->ticket) {
        subscribers_.call(*found, std::bind_front(&field_context::report_failure, &context_));
    }
}

subscription conflict_watch::subscribe(std::function<void(const field_conflict&)> callback) {
    const auto shared = std::make_shared<decltype(callback)>(std::move(callback));
    for (const watched_cells& cells : watched_) {
        for (const auto& each : cells.open) {
            context_.changes.defer([weak = std::weak_ptr(shared), conflict = each.second] {
                if (const auto alive = weak.lock()) {
                    (*alive)(conflict);
                }
            });
        }
    }
    return subscribers_.add([shared](const field_conflict& conflict) { (*shared)(conflict); });
}

std::size_t conflict_watch::open_count() const noexcept {
    std::size_t count = 0;
    for (const watched_cells& cells : watched_) {
        count += cells.open.size();
    }
    return count;
}

} // namespace phoenix::replication::agents::detail
