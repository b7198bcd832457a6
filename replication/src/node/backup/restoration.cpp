#include "node/backup/restoration.hpp"

#include <phoenix/config.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/detail/close_reason.hpp>
#include <phoenix/replication/error.hpp>

#include "node/backup/shard_export.hpp"
#include "storage/file_io.hpp"
#include "storage/shortage.hpp"
#include "transport/protocol_host.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <string_view>
#include <system_error>
#include <utility>

namespace phoenix::replication::detail {

namespace {

/// The marker's name is one of these, followed by the id of the backup.
constexpr std::string_view pending_marker = "restoring-";
constexpr std::string_view complete_marker = "restored-";

/// A restore is faster than the other copies. Without this limit, its batches would fill the log, and those copies
/// would need state transfers, which take memory beside the objects.
constexpr std::uint64_t restore_window_batches = 16;

[[nodiscard]] net::task<std::vector<std::string>> list_if_present(std::string directory) {
    try {
        co_return co_await patient::list_directory(directory);
    } catch (const std::system_error& e) {
        if (e.code() != std::errc::no_such_file_or_directory) {
            throw;
        }
    }
    co_return std::vector<std::string>();
}

/// True for a file that shows that a node has run on a directory. Others, such as the backup itself, may be there.
[[nodiscard]] bool is_data_file(std::string_view name) noexcept {
    return name.starts_with("segment-") || name.starts_with("snapshot-") || name == "raft" || name == "disk";
}

[[nodiscard]] const peer_link* find_open_peer(const shard& copy) noexcept {
    for (const auto& [id, link] : copy.progress().links()) {
        if (link.has_loaded && !link.has_more) {
            return &link;
        }
    }
    return nullptr;
}

[[nodiscard]] bool has_room_for_batch(const shard& copy) noexcept {
    return std::ranges::all_of(copy.progress().links(), [&copy](const auto& each) {
        return each.second.has.at(copy.self()) + restore_window_batches > copy.delta().last_own_batch();
    });
}

} // namespace

restoration::restoration(const context& node, const node_options& options)
    : node_(node), path_(options.restore_from), shared_settings_(options.shared_settings),
      directories_{options.directory, options.raft.directory},
      stage_(path_.empty() ? stage::complete : stage::loading) {
    std::erase(directories_, std::string());
}

void restoration::attach(raft::raft_service& groups) {
    groups_ = &groups;
    if (!path_.empty()) {
        groups.restore_from(std::bind_front(&restoration::find_group, this));
    }
}

// --- Before the node starts.

net::task<> restoration::prepare() {
    const std::string marker = co_await find_marker();
    const bool is_complete = marker.starts_with(complete_marker);
    if (path_.empty() && !marker.empty() && !is_complete) {
        throw_error(
            errc::invalid_options,
            fmt::format("opening {}: it has only a part of a backup, since a restore was interrupted. "
                        "Start the node with the same backup again, or empty the directory",
                        directories_.front()));
    }
    if (!marker.empty()) {
        std::from_chars(marker.data() + marker.find('-') + 1, marker.data() + marker.size(), backup_, 16);
    }
    if (path_.empty()) {
        co_return;
    }
    net::file opened = co_await patient::open(path_);
    const backup_head head = co_await read_backup_head(opened);
    if (!marker.empty() && head.id() != backup_) {
        throw_error(errc::invalid_options,
                    fmt::format("restoring {}: expected an empty directory, but {} has the data of another "
                                "backup",
                                path_, directories_.front()));
    }
    backup_ = head.id();
    if (is_complete) {
        stage_ = stage::complete;
        has_ended_.set();
        co_return;
    }
    index_ = co_await read_backup_index(opened);
    expect_fitting_backup();
    file_ = std::make_shared<const net::file>(std::move(opened));
    if (!directories_.empty()) {
        const std::string path = marker_path(pending_marker);
        const net::file created = co_await patient::open(path, write_or_create);
        co_await patient::sync_directory(directories_.front());
    }
}

net::task<std::string> restoration::find_marker() {
    for (const std::string& directory : directories_) {
        const std::vector<std::string> names = co_await list_if_present(directory);
        const auto marker = std::ranges::find_if(names, [](const std::string& name) {
            return name.starts_with(pending_marker) || name.starts_with(complete_marker);
        });
        if (marker != names.end()) {
            // An earlier process may have ended before the name was durable.
            co_await patient::sync_directory(directory);
            co_return *marker;
        }
        if (!path_.empty() && std::ranges::any_of(names, is_data_file)) {
            throw_error(errc::invalid_options,
                        fmt::format("restoring {}: expected an empty directory, but {} has the data of a "
                                    "node. A backup is restored only into a new cluster",
                                    path_, directory));
        }
    }
    co_return std::string();
}

std::string restoration::marker_path(std::string_view prefix) const {
    return fmt::format("{}/{}{:016x}", directories_.front(), prefix, backup_);
}

void restoration::expect_fitting_backup() const {
    const backup_head& head = index_.head;
    if (head.shared_settings != shared_settings_) {
        throw_error(errc::invalid_options,
                    fmt::format("restoring {}: expected the settings of its cluster, \"{}\", found \"{}\"",
                                path_, head.shared_settings, shared_settings_));
    }
    for (const codec::data_format& each : index_.formats.rows) {
        if (const std::string why = node_.formats.why_unreadable(each, "the backup " + path_); !why.empty()) {
            throw_error(errc::schema_mismatch, why);
        }
    }
    const object_store& objects = node_.ordinary.objects();
    for (const auto& [id, saved] : index_.shards) {
        // Other nodes would refuse these timestamps, so their own writes would lose against the saved ones.
        if (!objects.timestamps().accepts(saved.summary.latest, objects.wall_time())) {
            throw_error(errc::invalid_options,
                        fmt::format("restoring {}: it has writes from the future. Correct this machine's "
                                    "clock, or wait until their time has come",
                                    path_));
        }
        for (const std::uint64_t type : saved.summary.types) {
            if (objects.types().find(type) == nullptr) {
                const std::map<std::uint64_t, std::string>& names = index_.formats.type_names;
                throw_error(errc::unknown_type,
                            fmt::format("restoring {}: it has objects of the type {}, which this program has "
                                        "not registered in that version",
                                        path_, names.contains(type) ? names.at(type) : std::to_string(type)));
            }
        }
    }
    expect_equal_shards();
}

void restoration::expect_equal_shards() const {
    for (const auto& [id, saved] : index_.shards) {
        const auto open = node_.catalog.keyspaces.find(saved.keyspace);
        if (id.is_placed() && open != node_.catalog.keyspaces.end() && open->second->shards() != id.shards) {
            throw_error(errc::invalid_options,
                        fmt::format("restoring {}: expected the keyspace {} to have {} shards, as in the "
                                    "backup, found {}",
                                    path_, saved.keyspace, id.shards, open->second->shards()));
        }
    }
}

std::uint64_t restoration::begin() {
    if (!is_pending()) {
        return 0;
    }
    node_.formats.restore(index_.formats.rows, path_);
    std::uint64_t highest = 0;
    for (const auto& [id, saved] : index_.shards) {
        for (const crdt::dot_vector::entry& each : saved.summary.writers) {
            highest = std::max(highest, each.replica.incarnation);
        }
    }
    node_.loop.log(net::log_level::info, node_component, "restoring",
                   fmt::format("restoring {}, a backup of cluster {}", path_, index_.head.cluster),
                   {{"node", node_.ordinary.self().node}});
    for (const std::string& each : index_.omitted) {
        node_.loop.log(net::log_level::warning, node_component, "backup_partial",
                       "the backup is partial, and may lack " + each, {{"reason", each}});
    }
    return highest;
}

// --- Links.

void restoration::describe(codec::admission_terms& terms) const noexcept {
    terms.backup = backup_;
    terms.flags |= is_pending() ? codec::admission_terms::is_restoring : 0;
}

void restoration::admit(const session_peer& peer) {
    if ((is_pending() || peer.is_restoring) && peer.backup != backup_) {
        const node_id self = node_.ordinary.self().node;
        const node_id restoring = is_pending() ? self : peer.replica.node;
        throw handshake_refused(
            close_reason::other_backup,
            fmt::format("node {} restores a backup from which node {} does not stem: start all nodes of a "
                        "new cluster with the same backup, and add others once it is restored",
                        restoring, restoring == self ? peer.replica.node : self));
    }
    if (backup_ == 0) {
        // A node that has joined later vouches for the restore, too, since the first ones may all be replaced.
        backup_ = peer.backup;
    } else if (stage_ == stage::loading && !peer.is_restoring) {
        stage_ = stage::recording;
        is_told_.set();
    }
}

// --- Loading.

bool restoration::may_open(shard& copy) {
    const auto saved = index_.shards.find(copy.id());
    // A filled disk shows that the copy has been open, so its cluster may have served and removed data since.
    if (stage_ != stage::loading || saved == index_.shards.end() || saved->second.summary.objects == 0 ||
        (copy.has_disk() && copy.disk()->is_filled())) {
        return true;
    }
    if (const auto own = loaded_.find(copy.id()); own != loaded_.end() && own->second == copy.self()) {
        return true;
    }
    if (const peer_link* const source = find_open_peer(copy)) {
        return awaited_.try_emplace(copy.id(), source->has).first->second.leq(copy.delta().joined());
    }
    awaited_.erase(copy.id());
    if (std::ranges::none_of(copy.progress().links(), [&copy](const auto& each) {
            return each.second.peer.node < copy.self().node;
        })) {
        wanted_.insert(copy.id());
    }
    return false;
}

shard* restoration::find_unloaded(const shard_id& id) const {
    shard* const copy = id.is_placed() ? node_.placed.find(id) : &node_.ordinary;
    const bool is_needed = stage_ == stage::loading && copy != nullptr && copy->is_loading() &&
                           copy->objects().accepts_changes() && find_open_peer(*copy) == nullptr;
    return is_needed ? copy : nullptr;
}

net::task<> restoration::load_wanted_shards() {
    // One shard at a time bounds the memory of the batches.
    const change_signal::condition has_work = [this] {
        return std::ranges::any_of(wanted_, [this](const shard_id& id) { return find_unloaded(id); });
    };
    for (;;) {
        [[maybe_unused]] const bool holds = co_await node_.ordinary.ticked().until(has_work);
        const shard_id id = *wanted_.begin();
        co_await load(id);
        wanted_.erase(id);
    }
}

net::task<> restoration::load(shard_id id) {
    shard* copy = find_unloaded(id);
    if (copy == nullptr) {
        co_return;
    }
    // The copy may be dropped or replaced during each wait, so it is looked up again.
    const crdt::replica_id self = copy->self();
    const change_signal::condition may_go_on = [&] {
        copy = find_unloaded(id);
        copy = copy != nullptr && copy->self() == self ? copy : nullptr;
        return copy == nullptr || (has_room_for_batch(*copy) && !copy->is_disk_behind());
    };
    const backup_index::shard& saved = index_.shards.at(id);
    // Later writes must win over the saved ones, even if the clocks of the new cluster are behind.
    copy->objects().timestamps().restore(saved.summary.latest);
    section_reader in(file_, saved.pieces);
    for (bool is_announced = false;;) {
        std::vector<std::byte> chunk;
        if (!is_announced) {
            chunk = co_await in.next_chunk();
        }
        // The last sync precedes the opening. Another node may then record that the restore is complete.
        if (node_.log != nullptr && (is_announced || node_.ordinary.is_disk_behind())) {
            const result<> synced = co_await node_.log->until_durable();
            synced.throw_if_failed();
        }
        [[maybe_unused]] const bool holds = co_await node_.ordinary.ticked().until(may_go_on);
        if (copy == nullptr) {
            co_return;
        }
        if (is_announced) {
            loaded_[id] = self;
            co_return copy->await_reports();
        }
        if (chunk.empty()) {
            // No batch of this cluster has created the saved dots, so no watermark would ever include them. Any earlier
            // announcement would let a watermark remove the chunks that follow it.
            copy->announce_restored(saved.summary.writers);
            for (const crdt::dot_vector::entry& each : saved.summary.writers) {
                copy->closer().note_ended(each.replica);
            }
            is_announced = true;
        }
        import_chunk(copy->objects(), chunk);
        chunk = std::vector<std::byte>();
        copy->close_batch();
        copy->await_reports();
        co_await net::next_turn();
    }
}

std::optional<raft::saved_group> restoration::find_group(const std::string& name) const {
    const auto saved = index_.groups.find(name);
    if (file_ == nullptr || saved == index_.groups.end()) {
        return std::nullopt;
    }
    const group_position& position = saved->second.position;
    const std::uint64_t now = std::max(node_.ordinary.objects().wall_time(), position.cluster_time);
    return raft::saved_group{position.last, position.time,
                             std::chrono::microseconds(now - position.cluster_time),
                             std::make_unique<section_reader>(file_, saved->second.records), !is_pending()};
}

// --- Completion.

net::task<> restoration::run() {
    if (!is_pending()) {
        co_return;
    }
    co_await net::when_any(load_wanted_shards(), until_all_loaded(), until_told());
    if (std::exchange(stage_, stage::recording) == stage::loading) {
        file_.reset();
    }
    // A node that has served must not take the restore for pending after a crash.
    if (!directories_.empty()) {
        const std::string pending = marker_path(pending_marker);
        const std::string complete = marker_path(complete_marker);
        co_await patient::rename_file(pending, complete);
        co_await patient::sync_directory(directories_.front());
    }
    stage_ = stage::complete;
    has_ended_.set();
    node_.work.set();
    node_.loop.log(net::log_level::info, node_component, "restore_complete",
                   fmt::format("the cluster has restored {}", path_), {{"node", node_.ordinary.self().node}});
}

net::task<> restoration::until_all_loaded() {
    std::size_t checked_keyspaces = 0;
    const change_signal::condition may_be_done = [&] {
        return node_.catalog.keyspaces.size() != checked_keyspaces || find_closed().empty();
    };
    do {
        [[maybe_unused]] const bool holds = co_await node_.ordinary.ticked().until(may_be_done);
        // The program may open keyspaces at any time.
        expect_equal_shards();
        checked_keyspaces = node_.catalog.keyspaces.size();
    } while (!find_closed().empty());
    for (const auto& each : index_.groups) {
        awaited_group_ = each.first;
        co_await groups_->until_restored(each.first, each.second.position.last);
    }
}

net::task<> restoration::until_told() {
    co_await is_told_.wait();
}

std::string restoration::find_closed() const {
    // Without disks, a node that is told of the completion must not be left as the only copy before it has the data.
    const ack_exchange& ordinary = node_.ordinary.progress();
    if (!ordinary.has_opened() ||
        !std::ranges::all_of(ordinary.links(), [](const auto& each) { return each.second.has_loaded; })) {
        return "the ordinary objects";
    }
    std::string_view checked;
    for (const auto& [id, saved] : index_.shards) {
        if (!id.is_placed() || saved.summary.objects == 0 ||
            std::exchange(checked, saved.keyspace) == saved.keyspace) {
            continue;
        }
        const auto open = node_.catalog.keyspaces.find(saved.keyspace);
        if (open == node_.catalog.keyspaces.end()) {
            return "the program to open the keyspace " + saved.keyspace;
        }
        if (!open->second->has_opened_everywhere()) {
            return "all replicas of the keyspace " + saved.keyspace;
        }
    }
    return {};
}

std::string restoration::obstacle() const {
    if (!is_pending()) {
        return {};
    }
    const std::string awaited = stage_ == stage::recording ? "its disk"
                                : file_ == nullptr         ? "the file to be verified"
                                : awaited_group_.empty()
                                    ? find_closed()
                                    : "the Raft group " + awaited_group_ + " to be opened and bootstrapped";
    return "it restores a backup" + (awaited.empty() ? "" : ", and waits for " + awaited);
}

net::task<> restoration::until_complete() {
    if (is_pending()) {
        co_await has_ended_.wait();
    }
    if (is_pending()) {
        throw_error(errc::stopping, fmt::format("node {} stops before it has restored its backup",
                                                node_.ordinary.self().node));
    }
}

} // namespace phoenix::replication::detail
