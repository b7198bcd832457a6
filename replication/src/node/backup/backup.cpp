#include <phoenix/replication/backup.hpp>

#include <phoenix/net/background.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/replication/accept_clients.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/detail/storage/data_directory.hpp>

#include "cluster/member_list.hpp"
#include "node/backup/backup_catalog.hpp"
#include "node/backup/backup_file.hpp"
#include "node/backup/shard_export.hpp"
#include "node/health_exchange.hpp"
#include "node/node_impl.hpp"
#include "node/service_host.hpp"
#include "storage/file_io.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <exception>
#include <map>
#include <numeric>
#include <utility>

namespace phoenix::replication {

detail::service_host& detail::client_access::services(node& member) noexcept {
    return *member.services_;
}

namespace {

using detail::backup_timeout;

/// The time for which a backup waits for nodes that it can do without.
constexpr net::nanoseconds straggler_timeout = std::chrono::seconds(2);

/// The result of reading all shards of a keyspace.
struct keyspace_survey {
    /// Names the writes that the replicas had.
    causal_token seen;
    /// The shards without a majority, and those of them of which no copy has answered.
    result<shard_list> degraded;
    shard_list lost;
};

[[nodiscard]] net::task<keyspace_survey> survey_keyspace(detail::backed_up_keyspace* space,
                                                         bool allows_partial) {
    keyspace_survey found;
    shard_list all(space->shards());
    std::iota(all.begin(), all.end(), 0U);
    // A majority may lack a write that was made a moment ago, at a lower level.
    [[maybe_unused]] const result<shard_list> everyone =
        co_await space->read_barrier(all, consistency_level::all, straggler_timeout, &found.seen);
    found.degraded =
        co_await space->read_barrier(all, consistency_level::majority, backup_timeout, &found.seen);
    if (!found.degraded && allows_partial) {
        result<shard_list> reached = co_await space->read_barrier(
            found.degraded.value, consistency_level::local, straggler_timeout, nullptr);
        found.lost = std::move(reached.value);
    }
    co_return found;
}

/// One backup.
class backup_run {
public:
    backup_run(node& source, block_writer::sink out, backup_options options) noexcept
        : source_(source), services_(detail::client_access::services(source)), core_(services_.core()),
          options_(options), out_(std::move(out)) {}

    /// Returns the result of detail::stream_backup(). The caller must hold backup_catalog::turn.
    [[nodiscard]] net::task<backup_summary> save_cluster();

private:
    /// Fetches the ordinary objects of all members that answer. Returns the reason why they may lack a write that a
    /// majority has confirmed; empty if they cannot.
    [[nodiscard]] net::task<std::string> hear_members();
    /// Omits the keyspaces and groups that other members have open, and that are not among the given ones. Data that no
    /// member has open is not missed, since that is how a program gives it up.
    [[nodiscard]] net::task<> omit_unopened(std::vector<std::string> spaces, std::vector<std::string> groups);
    [[nodiscard]] std::string describe_absent_group(const std::string& name) const;
    [[nodiscard]] detail::backup_formats describe_formats() const;
    [[nodiscard]] net::task<> save_ordinary_objects();
    [[nodiscard]] net::task<> save_keyspace(std::string name, keyspace_survey survey);
    [[nodiscard]] net::task<> save_group(std::string name);
    /// Records that some data may be missing. Throws errc::unavailable unless the backup may be partial.
    void omit(const std::string& data);

    node& source_;
    detail::service_host& services_;
    detail::node_impl& core_;
    const backup_options options_;
    detail::backup_writer out_;
    std::vector<node_id> present_members_;
    std::vector<node_id> absent_members_;
    std::vector<std::string> omitted_;
};

net::task<backup_summary> backup_run::save_cluster() {
    if (detail::node_access::impl(source_).is_loading()) {
        throw_error(errc::unavailable, "expected a node that has loaded its data: await node::caught_up()");
    }
    const node_options& settings = services_.options();
    const detail::backup_head head{settings.cluster, source_.cluster_time(), settings.shared_settings};
    co_await out_.add_head(head);
    const std::string gap = co_await hear_members();

    // All keyspaces are asked at once, so that the time does not depend on the number of failures.
    std::vector<std::string> spaces;
    std::vector<net::task<keyspace_survey>> asking;
    for (const auto& [name, space] : core_.backups().keyspaces) {
        spaces.push_back(name);
        asking.push_back(survey_keyspace(space.get(), options_.allows_partial));
    }
    std::vector<keyspace_survey> surveys = co_await net::when_all(std::move(asking));
    std::vector<std::string> reasons(gap.empty() ? 0 : 1, gap);
    for (const keyspace_survey& each : surveys) {
        if (!each.degraded) {
            reasons.push_back(each.degraded.reason);
        }
    }
    if (!reasons.empty() && !options_.allows_partial) {
        throw_error(errc::unavailable,
                    fmt::format("writing a backup: expected a majority of the members and of each shard, "
                                "unless it is to be partial, but {}",
                                fmt::join(reasons, "; ")));
    }
    if (!gap.empty()) {
        omit("recent writes, since " + gap);
    }
    const std::vector<std::string> groups = services_.groups().group_names();
    co_await omit_unopened(spaces, groups);

    co_await save_ordinary_objects();
    for (std::size_t index = 0; index < spaces.size(); ++index) {
        co_await save_keyspace(spaces[index], surveys[index]);
    }
    for (const std::string& name : groups) {
        if (!core_.backups().skipped_groups.contains(name)) {
            co_await save_group(name);
        }
    }
    for (const std::string& each : omitted_) {
        co_await out_.add_omission(each);
    }
    const detail::backup_formats formats = describe_formats();
    co_await out_.finish(formats);
    backup_summary saved;
    saved.time = head.time;
    saved.omitted = std::move(omitted_);
    co_return saved;
}

detail::backup_formats backup_run::describe_formats() const {
    detail::backup_formats formats{{}, core_.formats().rows()};
    for (const std::uint64_t id : core_.data().objects().types().ids()) {
        formats.type_names.emplace(id, core_.data().objects().types().find(id)->name());
    }
    return formats;
}

net::task<std::string> backup_run::hear_members() {
    const consistency_level everyone = consistency_level::all;
    if (core_.identity().founding() == founding_stage::alone) {
        present_members_ = {source_.self().node};
        co_return "";
    }
    const result<acknowledgements> heard =
        co_await source_.read_barrier(call_options(everyone, straggler_timeout));
    const acknowledgements& members = heard.value;
    if (!core_.others().knows_members()) {
        throw_error(errc::unavailable,
                    "expected a node that knows the members of its cluster: " + heard.reason);
    }
    present_members_ = members.nodes;
    absent_members_ = members.missing;
    if (!consistency_level::majority.is_met_by(members)) {
        co_return fmt::format("only {} of {} members have answered; missing nodes: {}", members.nodes.size(),
                              members.nodes.size() + members.missing.size(),
                              fmt::join(members.missing, ", "));
    }
    const std::vector<node_id> silent = core_.others().members().find_sole_holders(members.nodes);
    co_return silent.empty()
        ? ""
        : fmt::format("the members that have answered and kept their data are no majority, if removed nodes "
                      "count: start {}, or remove it for good",
                      describe_nodes(silent));
}

net::task<> backup_run::omit_unopened(std::vector<std::string> spaces, std::vector<std::string> groups) {
    std::vector<node_id> peers = present_members_;
    std::erase(peers, source_.self().node);
    const detail::health_reports reports = co_await detail::list_open_data(source_, peers, backup_timeout);
    groups.insert(groups.end(), core_.backups().skipped_groups.begin(), core_.backups().skipped_groups.end());
    // Adds the name, so that each is reported once.
    const auto is_new = [](std::vector<std::string>& known, const std::string& name) {
        if (std::ranges::contains(known, name)) {
            return false;
        }
        known.push_back(name);
        return true;
    };
    std::vector<std::string> missing;
    for (const node_id peer : peers) {
        const auto report = reports.find(peer);
        if (report == reports.end()) {
            missing.push_back(fmt::format(
                "any keyspace or group that only node {} has open, since it has not listed them", peer));
            continue;
        }
        for (const detail::group_report& each : report->second.groups) {
            const bool may_exist = !each.voters.empty() || each.may_hide_data;
            if (may_exist && is_new(groups, each.name)) {
                missing.push_back(
                    fmt::format("group {}, which is open on node {}, but not on this one", each.name, peer));
            }
        }
        for (const detail::keyspace_report& each : report->second.keyspaces) {
            if (is_new(spaces, each.name)) {
                missing.push_back(fmt::format("keyspace {}, which is open on node {}, but not on this one",
                                              each.name, peer));
            }
        }
    }
    for (const std::string& name : core_.formats().undeclared_groups()) {
        if (!absent_members_.empty() && is_new(groups, name)) {
            missing.push_back(describe_absent_group(name));
        }
    }
    if (!missing.empty() && !options_.allows_partial) {
        omit(fmt::to_string(fmt::join(missing, "; ")));
    }
    omitted_.insert(omitted_.end(), missing.begin(), missing.end());
}

std::string backup_run::describe_absent_group(const std::string& name) const {
    return fmt::format("group {}, if one of these absent members has it: {}", name,
                       fmt::join(absent_members_, ", "));
}

net::task<> backup_run::save_ordinary_objects() {
    detail::shard& copy = core_.data();
    const std::string no_keyspace;
    const shard_id ordinary;
    co_await out_.begin_shard(no_keyspace, ordinary);
    const node_id self = copy.self().node;
    const scope_exit resume_collection([&] { copy.pause_collection(self, core_.loop().now()); });
    const net::nanoseconds stall_max = std::chrono::minutes(1);
    net::background_slice slice(core_.loop().background());
    for (detail::shard_export pass(copy, self, core_.loop().now(), stall_max); !pass.is_done();) {
        if (!pass.is_valid(copy, core_.loop().now())) {
            throw_error(errc::unavailable, "writing a backup: the node has begun to load again, or the "
                                           "backup's destination has stalled");
        }
        slice.begin();
        const std::vector<std::byte> item = pass.next(copy, core_.loop().now());
        const bool must_pause = slice.spend(2 * net::background_slice::steps_for_bytes(item.size()));
        co_await out_.add(item);
        if (must_pause) {
            co_await net::next_turn();
        }
    }
    for (const std::uint64_t type : copy.objects().skipped_types()) {
        omit(fmt::format("objects of type {}, which the node cannot read", type));
    }
}

net::task<> backup_run::save_keyspace(std::string name, keyspace_survey survey) {
    detail::backed_up_keyspace& space = *core_.backups().keyspaces.at(name);
    shard_list stale;
    for (std::uint32_t shard = 0; shard < space.shards(); ++shard) {
        if (std::ranges::binary_search(survey.lost, shard)) {
            continue;
        }
        const bool is_degraded = std::ranges::binary_search(survey.degraded.value, shard);
        causal_token nothing;
        causal_token& seen = is_degraded ? nothing : survey.seen;
        const result<> saved = co_await space.save(shard, seen, out_);
        if (!saved) {
            omit(fmt::format("shard {} of keyspace {}: {}", shard, name, saved.reason));
        } else if (is_degraded) {
            stale.push_back(shard);
        }
    }
    if (!stale.empty()) {
        omit(fmt::format("recent writes in these shards of keyspace {}: {}", name, fmt::join(stale, ", ")));
    }
    if (!survey.lost.empty()) {
        omit(fmt::format("all objects in these shards of keyspace {}: {}", name,
                         fmt::join(survey.lost, ", ")));
    }
}

net::task<> backup_run::save_group(std::string name) {
    raft::group_snapshot taken;
    try {
        taken = co_await services_.groups().snapshot_of(name, backup_timeout);
    } catch (const std::system_error& e) {
        rethrow_if_canceled(e);
        omit(fmt::format("group {}: {}", name, e.what()));
        co_return;
    }
    if (taken.records == nullptr) {
        if (taken.holder != 0) {
            omit(fmt::format("group {}, which lacks this node: use node {}", name, taken.holder));
        } else if (!absent_members_.empty()) {
            omit(describe_absent_group(name));
        }
        co_return;
    }
    if (!taken.failure.empty()) {
        omit(fmt::format("the end of the log of group {}: {}", name, taken.failure));
    }
    const raft::snapshot_point& point = taken.records->point();
    const detail::group_position position{point.index, point.time, source_.cluster_time()};
    co_await out_.begin_group(name, position);
    // The first record names the members, which a restore replaces.
    std::span<const std::byte> record = co_await taken.records->next();
    net::background_slice slice(core_.loop().background());
    for (;;) {
        record = co_await taken.records->next();
        if (record.empty()) {
            co_return;
        }
        co_await out_.add_record(record);
        if (slice.spend(2 * net::background_slice::steps_for_bytes(record.size()))) {
            co_await net::next_turn();
        }
    }
}

void backup_run::omit(const std::string& data) {
    if (!options_.allows_partial) {
        throw_error(errc::unavailable, "writing a backup: expected all data, but it would lack " + data +
                                           ". To save the rest, ask for a partial backup");
    }
    omitted_.push_back(data);
}

/// The name does not depend on that of `path`, so crashes leave at most one such file. Clusters may share a directory.
[[nodiscard]] std::string unfinished_path(const node& source, const std::string& path) {
    std::string cluster = source.admin().options().cluster;
    std::ranges::replace(cluster, '/', '-');
    return fmt::format("{}.backup-{:.200}-{}.new", path.substr(0, path.rfind('/') + 1), cluster,
                       source.self().node);
}

} // namespace

net::task<backup_summary> detail::stream_backup(node& source, block_writer::sink out,
                                                backup_options options) {
    const net::semaphore::permit turn =
        co_await client_access::services(source).core().backups().turn.acquire();
    backup_run run(source, std::move(out), options);
    co_return co_await run.save_cluster();
}

net::task<backup_summary> write_backup(node& source, std::string path, backup_options options) {
    net::semaphore& turns = detail::client_access::services(source).core().backups().turn;
    const net::semaphore::permit turn = co_await turns.acquire();
    const std::string unfinished = unfinished_path(source, path);
    backup_summary summary;
    std::exception_ptr failure;
    try {
        net::file file = co_await net::file::open(unfinished, write_truncated);
        backup_run run(source, block_writer::sink_of(file), options);
        summary = co_await run.save_cluster();
        co_await file.sync_data();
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
    const detail::backup_index index = co_await detail::read_backup_index(file);
    co_return index.summary();
}

} // namespace phoenix::replication
