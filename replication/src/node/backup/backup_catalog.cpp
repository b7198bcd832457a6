#include "node/backup/backup_catalog.hpp"

#include "node/backup/backup_file.hpp"

#include <algorithm>
#include <vector>

namespace phoenix::replication::detail {

namespace {

constexpr const char* needs_traits = "it needs restore_traits";

[[nodiscard]] std::string write_by_traits(const restore_target& target, const stored_object& saved) {
    const stored_object* const found = target.objects.find_object(saved.type(), saved.key());
    if (!saved.type().is_removable() && found != nullptr && !found->is_removed()) {
        return not_replaceable;
    }
    return target.objects.write_again(saved) ? "" : needs_traits;
}

[[nodiscard]] std::unique_ptr<unpacked_object> decode_saved(const object_type& type,
                                                            const saved_object& saved) {
    std::unique_ptr<unpacked_object> copy = type.create(saved.key);
    if (saved.type == type.id()) {
        copy->join(saved.state, nullptr);
    } else {
        const std::vector<std::byte> converted = type.conversion()->from_previous(saved.state);
        copy->join(converted, nullptr);
    }
    return copy;
}

} // namespace

void backup_run::omit(const std::string& data) {
    if (!options.allows_partial) {
        throw_error(errc::unavailable, "writing a backup: expected all data, but it would lack " + data +
                                           ". To save the rest, ask for a partial backup");
    }
    omitted.push_back(data);
}

std::optional<consistency_level> backup_run::level_of(const std::string& space, std::uint32_t shard) const {
    const auto found = degraded.find(space);
    if (found == degraded.end() || !found->second.contains(shard)) {
        return consistency_level::majority;
    }
    return found->second.at(shard) ? std::optional(consistency_level::local) : std::nullopt;
}

bool backup_catalog::is_idempotent(std::uint64_t type) const {
    const object_type* const known = types->find(type);
    if (known == nullptr) {
        return true; // its objects are skipped
    }
    const auto restorer = object_restorers.find(known->id());
    return restorer != object_restorers.end() ? restorer->second.is_idempotent
                                              : known->is_restore_idempotent();
}

bool backup_catalog::has_leaving_copies() const {
    return std::ranges::any_of(keyspaces, [](const auto& each) { return each.second->has_leaving_copies(); });
}

void backup_catalog::restore(const restore_target& target, std::span<const std::byte> objects,
                             const restore_rules& rules, restore_result& counts) {
    if (rules.ticket != 0 && rules.ticket != lock.ticket()) {
        throw_error(errc::conflict,
                    "a replica has started, or has met another restore, since this restore began: repeat it");
    }
    object_store& store = target.objects;
    for (crdt::byte_reader in(objects); in.remaining() > 0;) {
        const saved_object saved = saved_object::read(in);
        const object_type* const type = store.types().find(saved.type);
        if (type == nullptr) {
            ++counts.skipped["a type that a replica does not know"];
            continue;
        }
        const std::unique_ptr<unpacked_object> copy = decode_saved(*type, saved);
        const stored_object* const found = store.find_object(*type, saved.key);
        if (type->is_restorable()) {
            object_restorers.try_emplace(type->id(), write_by_traits, type->is_restore_idempotent());
        }
        const auto restorer = object_restorers.find(type->id());
        const std::uint64_t now = store.wall_time();
        std::string obstacle;
        if (copy->is_expired(now)) {
            ++counts.expired;
        } else if (!rules.overwrite && found != nullptr && !found->is_removed() && !found->is_expired(now)) {
            ++counts.present;
        } else if (restorer == object_restorers.end()) {
            obstacle = needs_traits;
        } else if (!restorer->second.is_idempotent && rules.ticket == 0) {
            obstacle = "it is not idempotent at a replica: call enable_restore() alike on all members";
        } else {
            // Checked first, so that an object is not removed without being written again.
            store.check_memory();
            obstacle = restorer->second.write(target, *copy);
            counts.restored += obstacle.empty() ? 1U : 0U;
        }
        if (!obstacle.empty()) {
            ++counts.skipped["type " + type->name() + ": " + obstacle];
        }
    }
}

} // namespace phoenix::replication::detail
