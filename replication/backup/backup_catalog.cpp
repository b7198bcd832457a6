#include <phoenix/replication/backup/backup_catalog.hpp>

#include <phoenix/replication/backup/backup_file.hpp>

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

[[nodiscard]] std::unique_ptr<stored_object> decode_saved(const object_type& type,
                                                          const saved_object& saved) {
    std::unique_ptr<stored_object> copy = type.create(saved.key);
    if (saved.type == type.id()) {
        copy->join(saved.state, nullptr);
    } else {
        const std::vector<std::byte> converted = type.conversion()->from_previous(saved.state);
        copy->join(converted, nullptr);
    }
    return copy;
}

} // namespace

void backup_catalog::restore(const restore_target& target, std::span<const std::byte> objects,
                             const restore_rules& rules, restore_result& counts) {
    object_store& store = target.objects;
    for (crdt::byte_reader in(objects); in.remaining() > 0;) {
        const saved_object saved = saved_object::read(in);
        const object_type* const type = store.types().find(saved.type);
        if (type == nullptr) {
            ++counts.skipped["a type that a replica does not know"];
            continue;
        }
        const std::unique_ptr<stored_object> copy = decode_saved(*type, saved);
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
        } else if (!restorer->second.is_idempotent && !rules.members.is_complete()) {
            obstacle = needs_all_members;
        } else if (saved.state.size() > store.delta_bytes_max()) {
            obstacle = "the object is too large for one write";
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
