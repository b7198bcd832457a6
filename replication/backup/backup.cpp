#include <phoenix/replication/backup.hpp>

#include <phoenix/net/file_system.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/replication/backup/backup_catalog.hpp>
#include <phoenix/replication/backup/backup_file.hpp>
#include <phoenix/replication/client_writes.hpp>
#include <phoenix/replication/detail/list_keeper.hpp>
#include <phoenix/replication/detail/node_impl.hpp>
#include <phoenix/replication/detail/service_host.hpp>
#include <phoenix/replication/storage/data_directory.hpp>
#include <phoenix/replication/storage/file_io.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <exception>
#include <functional>
#include <map>
#include <set>

namespace phoenix::replication {

detail::service_host& detail::client_access::services(node& member) noexcept {
    return *member.services_;
}

change_feed& detail::client_access::changes(node& member) noexcept {
    return member.changes_;
}

format_catalog& detail::client_access::formats(node& member) noexcept {
    return member.impl_->formats();
}

namespace {

using detail::backup_item;

[[nodiscard]] detail::backup_catalog& backup_catalog_of(node& member) noexcept {
    return detail::client_access::services(member).backups;
}

void expect_loaded_node(const node& member) {
    if (member.is_loading()) {
        throw_error(errc::unavailable, "expected a node that has loaded its data: await node::caught_up()");
    }
}

/// Fetches the writes of all members that answer.
[[nodiscard]] net::task<detail::attendance> hear_members(node& member) {
    expect_loaded_node(member);
    const consistency_level everyone = consistency_level::all;
    const net::nanoseconds patience = std::chrono::seconds(2);
    const result<acknowledgements> heard = co_await member.read_barrier(everyone, patience);
    if (!heard.value.knows_members) {
        throw_error(errc::unavailable, "expected a node that knows the members of its cluster");
    }
    co_return detail::attendance{heard.value.nodes.size(), heard.value.missing};
}

[[nodiscard]] std::string describe_attendance(const detail::attendance& members) {
    return fmt::format("{} of {} members", members.present, members.present + members.absent.size());
}

// --- Saving.

[[nodiscard]] net::task<> save_ordinary_objects(node& source, detail::backup_writer& out) {
    constexpr std::size_t visits_max = 4096;
    const object_store& objects = source.objects();
    const std::set<std::uint64_t>& delegated = backup_catalog_of(source).delegated_types;
    const crdt::replica_id self = source.self();
    for (std::size_t index = objects.table().find_present(0); index != no_index;) {
        crdt::byte_writer item;
        for (std::size_t visits = 0;
             index != no_index && item.size() < detail::backup_item_bytes && visits < visits_max; ++visits) {
            if (const stored_object& each = objects.at(index); !delegated.contains(each.type().id())) {
                detail::save_object(objects, each, item);
            }
            index = objects.table().find_present(index + 1);
        }
        co_await out.add(backup_item::objects, item.bytes());
        co_await net::next_turn();
        if (source.is_loading() || source.self() != self) {
            throw_error(errc::unavailable, "writing a backup: the node has begun to reload its data");
        }
        index = index != no_index ? objects.table().find_present(index) : no_index;
    }
    const std::vector<std::uint64_t> unread = objects.skipped_types();
    for (const std::uint64_t type : unread) {
        const std::string omitted = fmt::format("objects of type {}, which the node cannot read", type);
        co_await out.add_text(backup_item::omission, omitted);
    }
}

[[nodiscard]] net::task<> save_raft_group(raft::raft_service& groups, const std::string& name,
                                          detail::backup_writer& out, detail::attendance members) {
    const raft::group_snapshot taken = co_await groups.snapshot_of(name, detail::backup_timeout);
    if (taken.parts == nullptr) {
        if (taken.holder != 0 || !members.is_complete()) {
            const std::string omitted =
                taken.holder != 0
                    ? fmt::format("group {}, which lacks this node: use node {}", name, taken.holder)
                    : fmt::format("group {}, if an absent member has it", name);
            co_await out.add_text(backup_item::omission, omitted);
        }
        co_return;
    }
    crdt::byte_writer item;
    item.write_string(name);
    item.write_varint(taken.last.value);
    for (backup_item kind = backup_item::group; item.size() > 0; kind = backup_item::part) {
        co_await out.add(kind, item.bytes());
        item.clear();
        taken.parts->write_next(item);
    }
    if (!taken.failure.empty()) {
        const std::string omitted = fmt::format("the end of the log of group {}: {}", name, taken.failure);
        co_await out.add_text(backup_item::omission, omitted);
    }
}

/// The name does not depend on that of `path`, so crashes leave at most one such file. Clusters may share a directory.
[[nodiscard]] std::string unfinished_path(const node& source, const std::string& path) {
    std::string cluster = source.options().cluster;
    std::ranges::replace(cluster, '/', '-');
    return fmt::format("{}.backup-{:.200}-{}.new", path.substr(0, path.rfind('/') + 1), cluster,
                       source.self().node);
}

[[nodiscard]] net::task<> save_cluster(node& source, std::string path) {
    const detail::attendance members = co_await hear_members(source);
    net::file file = co_await net::file::open(path, write_truncated);
    detail::backup_writer out(file);
    co_await out.begin(source, detail::client_access::formats(source).rows());
    co_await save_ordinary_objects(source, out);
    if (members.is_majority()) {
        // A restore hears a majority. Any increment that it missed there would later add to the restored sum.
        const consistency_level most = consistency_level::majority;
        const result<acknowledgements> shared = co_await source.write_barrier(most, detail::backup_timeout);
        shared.throw_if_failed();
    } else {
        const std::string omitted =
            fmt::format("recent writes, since only {} have answered", describe_attendance(members));
        co_await out.add_text(backup_item::omission, omitted);
    }
    for (const auto& each : backup_catalog_of(source).spaces) {
        co_await out.add_text(backup_item::keyspace, each.first);
        co_await each.second->save(out, members);
    }
    raft::raft_service& groups = detail::client_access::services(source).groups();
    const std::vector<std::string> names = groups.group_names();
    for (const std::string& name : names) {
        if (name != detail::list_keeper::group_name && name != detail::fields_space) {
            co_await save_raft_group(groups, name, out, members);
        }
    }
    co_await out.finish();
}

// --- Restoring.

/// By the name of a format: the reason why this release cannot read its saved data.
using format_obstacles = std::map<std::string, std::string>;

[[nodiscard]] format_obstacles find_format_obstacles(node& target, const detail::backup_reader& in) {
    format_obstacles found;
    for (const codec::data_format& each : in.formats()) {
        if (std::string why = detail::client_access::formats(target).admit(each, "the backup");
            !why.empty()) {
            found.emplace(each.name, std::move(why));
        }
    }
    return found;
}

[[nodiscard]] std::string format_of(const detail::backup_reader& in, const detail::saved_object& saved) {
    return in.section() == detail::fields_space
               ? fmt::format("field {}", saved.key.substr(0, saved.key.find('/')))
               : format_catalog::name_of_type(in.type_name(saved.type));
}

[[nodiscard]] net::task<> restore_saved_objects(node& target, const detail::backup_reader& in,
                                                const restore_options& options, detail::restore_rules rules,
                                                const format_obstacles& obstacles, restore_result& counts) {
    detail::backup_catalog& catalog = backup_catalog_of(target);
    const auto space = catalog.spaces.find(in.section());
    crdt::byte_writer selected;
    for (crdt::byte_reader objects(in.payload()); objects.remaining() > 0;) {
        const detail::saved_object each = detail::saved_object::read(objects);
        if (!each.key.starts_with(options.prefix)) {
            continue;
        }
        if (!in.section().empty() && space == catalog.spaces.end()) {
            ++counts.skipped["keyspace " + in.section() + ": it is not open"];
        } else if (!obstacles.empty() && obstacles.contains(format_of(in, each))) {
            ++counts.skipped[obstacles.at(format_of(in, each))];
        } else if (target.objects().types().find(each.type) == nullptr) {
            ++counts.skipped["type " + in.type_name(each.type) + ": this version of it is not registered"];
        } else {
            each.write(selected);
        }
    }
    if (space != catalog.spaces.end()) {
        co_await space->second->restore(selected.bytes(), rules, counts);
    } else {
        expect_loaded_node(target);
        catalog.restore({target.objects(), detail::client_access::changes(target)}, selected.bytes(), rules,
                        counts);
    }
    co_await net::next_turn();
    co_await target.throttle();
    if (target.is_disk_behind()) {
        const result<> synced = co_await target.until_durable();
        synced.throw_if_failed();
    }
}

/// Reads the parts of the present group, and restores it. Returns the kind of the item that follows them.
[[nodiscard]] net::task<backup_item> restore_saved_group(node& target, detail::backup_reader& in,
                                                         const restore_options& options,
                                                         restore_result& counts) {
    const std::string name = in.section();
    const raft::log_index last(in.summary().groups.at(name));
    const auto& restorers = backup_catalog_of(target).group_restorers;
    const auto found = restorers.find(name);
    std::unique_ptr<raft::state_machine> saved;
    std::function<void(std::span<const std::byte>)> load;
    if (found != restorers.end()) {
        saved = found->second.make_machine();
        load = raft::snapshot_loader(*saved);
    }
    backup_item kind = co_await in.next();
    while (kind == backup_item::part) {
        if (load) {
            load(in.payload());
        }
        kind = co_await in.next();
    }
    if (saved != nullptr) {
        co_await found->second.propose(*saved, last, options, counts);
    } else {
        ++counts.skipped["group " + name + ": it is not open, or needs enable_restore()"];
    }
    co_return kind;
}

} // namespace

net::task<backup_summary> write_backup(node& source, std::string path) {
    const net::semaphore::permit turn = co_await backup_catalog_of(source).turn.acquire();
    const std::string unfinished = unfinished_path(source, path);
    backup_summary summary;
    std::exception_ptr failure;
    try {
        co_await save_cluster(source, unfinished);
        summary = co_await verify_backup(unfinished);
        co_await net::rename_file(unfinished, path);
    } catch (...) {
        failure = std::current_exception();
    }
    if (failure) {
        co_await discard_file(unfinished);
        std::rethrow_exception(failure);
    }
    const std::string directory = directory_of(path);
    co_await net::sync_directory(directory);
    co_return summary;
}

net::task<backup_summary> verify_backup(std::string path) {
    const net::file file = co_await net::file::open(path);
    const std::uint64_t bytes = co_await file.size();
    detail::backup_reader in(file, bytes);
    for (backup_item kind = backup_item::head; kind != backup_item::end;) {
        kind = co_await in.next();
    }
    co_return in.summary();
}

net::task<restore_result> restore_backup(node& target, std::string path, restore_options options) {
    const net::semaphore::permit turn = co_await backup_catalog_of(target).turn.acquire();
    const backup_summary summary = co_await verify_backup(path);
    const detail::attendance members = co_await hear_members(target);
    if (!members.is_majority()) {
        // A key that seems to be missing may have a confirmed write.
        throw_error(errc::unavailable,
                    fmt::format("restoring a backup: expected answers from a majority, found {}. "
                                "Start the others, or remove them",
                                describe_attendance(members)));
    }
    const detail::restore_rules rules{options.overwrite, members};
    const net::file file = co_await net::file::open(path);
    detail::backup_reader in(file, summary.bytes);
    backup_item kind = co_await in.next();
    const format_obstacles obstacles = find_format_obstacles(target, in);
    restore_result counts;
    while (kind != backup_item::end) {
        if (kind == backup_item::group) {
            kind = co_await restore_saved_group(target, in, options, counts);
            continue;
        }
        if (kind == backup_item::objects) {
            co_await restore_saved_objects(target, in, options, rules, obstacles, counts);
        }
        kind = co_await in.next();
    }
    if (!target.options().directory.empty()) {
        const result<> synced = co_await target.until_durable();
        synced.throw_if_failed();
    }
    co_return counts;
}

void enable_restore(node& member, const std::string& group, group_restorer restorer) {
    backup_catalog_of(member).group_restorers[group] = std::move(restorer);
}

void enable_restore(node& member, const object_type& type, object_restorer restorer) {
    backup_catalog_of(member).object_restorers[type.id()] = std::move(restorer);
}

} // namespace phoenix::replication
