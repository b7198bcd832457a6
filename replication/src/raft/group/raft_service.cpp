#include "raft/group/raft_service.hpp"

#include <phoenix/codec/compression.hpp>
#include <phoenix/codec/detail/generated/raft.hpp>
#include <phoenix/config.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/detail/storage/data_directory.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/options.hpp>

#include "base/builtin_protocol.hpp"
#include "base/options_check.hpp"
#include "cluster/member_host.hpp"
#include "raft/group/group_metrics.hpp"
#include "raft/group/group_runner.hpp"
#include "raft/group/member_changes.hpp"
#include "raft/group/survey.hpp"
#include "raft/log/disk_id.hpp"
#include "raft/raft_component.hpp"
#include "storage/file_io.hpp"
#include "storage/length_file.hpp"
#include "storage/shortage.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <functional>
#include <optional>
#include <system_error>
#include <utility>

namespace phoenix::replication::raft {

namespace {

constexpr const char* stopped_reason = "the Raft service of this node has stopped";

[[nodiscard]] net::task<> create_subfolder(std::string parent, std::string folder) {
    try {
        co_await patient::create_directory(folder);
    } catch (const std::system_error& e) {
        if (e.code() == std::errc::no_such_file_or_directory) {
            co_return; // lock_directory() has the better message
        }
        if (e.code() != std::errc::file_exists) {
            throw;
        }
    }
    co_await patient::sync_directory(parent);
}

[[nodiscard]] std::uint64_t new_disk_id(net::loop& here) {
    return here.random() | 1;
}

[[gnu::cold]] [[nodiscard]] net::task<> create_mark(std::string folder, std::string path) {
    const net::file mark = co_await patient::open(std::move(path), write_or_create);
    co_await patient::sync_directory(std::move(folder));
}

/// Reads the directory, and sets the id of this member. Sets the data aside and takes a new id if the data is damaged,
/// or if `doubt` (a reason to distrust the data) is not empty. The old files then get the prefix `aside`.
[[gnu::cold]] [[nodiscard]] net::task<directory_content>
open_directory(service_context* with, std::string doubt, std::string_view aside) {
    const std::string& folder = with->options.directory;
    std::optional<std::uint64_t> disk = co_await read_disk_id(folder);
    directory_content content;
    try {
        if (doubt.empty()) {
            content = co_await read_directory(folder);
        }
    } catch (const std::system_error& e) {
        if (!is_damage(e)) {
            throw;
        }
        doubt = e.what();
    }
    // Only a mark outside the folder can tell an emptied one from a new one.
    const std::string& parent = with->options.parent;
    const std::string use_mark = parent + "/raft.used";
    bool was_used = false;
    if (!parent.empty()) {
        was_used = co_await exists(use_mark);
    }
    // The length is older than the id. Otherwise, a directory that has lost all other files would pass as an unused one.
    const journal_length no_records;
    if (doubt.empty() && !content.journal.length && disk) {
        doubt = length_path(folder) + " is missing or cannot be read";
    } else if (doubt.empty() && !content.journal.length && was_used) {
        // Like the files that are set aside, this one keeps a majority of such members from creating their groups anew.
        const std::string trace = fmt::format("{}/{}missing", folder, damaged_prefix);
        co_await create_mark(folder, trace);
        doubt = fmt::format("{} is missing or empty, although {} shows that it was in use", folder, use_mark);
    } else if (doubt.empty() && !content.journal.length) {
        co_await patient::retry([&] { return replace_length(folder, no_records); });
        content.journal.length = no_records;
    } else if (!disk && !content.groups.empty() && !with->former_disk) {
        with->loop.log(
            net::log_level::warning, raft_component, "raft_id_lost",
            folder + "/disk is missing, unreadable or a copy, so this node has no vote in its Raft groups "
                     "until their leaders admit it again",
            {{"directory", folder}});
    }
    if (!disk || !doubt.empty()) {
        // The new id is written before the files are renamed: a node without its old data must not vote as the old
        // member.
        disk = new_disk_id(with->loop);
        co_await patient::retry([&] { return write_disk_id(folder, *disk); });
    }
    if (!doubt.empty()) {
        with->loop.log(
            net::log_level::error, raft_component, "raft_data_damaged",
            fmt::format("the Raft data of this node cannot be trusted, so the groups get their data from the "
                        "other members. The files in {} are renamed to {}*. The reason: {}",
                        folder, aside, doubt),
            {{"reason", doubt}});
        co_await set_aside(folder, aside, *disk % 1'000'000);
        co_await patient::retry([&] { return replace_length(folder, no_records); });
        content = co_await read_directory(folder);
    }
    if (!parent.empty() && !was_used) {
        co_await create_mark(parent, use_mark);
    }
    const bool has_copy = co_await has_contradicted_files(folder);
    with->was_contradicted = has_copy;
    with->self.disk = *disk;
    with->has_damaged_files = content.has_damaged_files;
    co_return content;
}

} // namespace

raft_service::raft_service(net::loop& owner, node_id node, const service_settings& options)
    : context_(std::make_unique<service_context>(owner, node, options, [this] { request_tick(); })) {}

raft_service::~raft_service() {
    PHOENIX_ASSERT(runner_ == nullptr, "a Raft service outlives its run()");
}

group raft_service::open(const std::string& name, state_machine& machine) {
    auto made = std::make_unique<hosted_group>(*context_, name, machine);
    made->voters_wanted = options().voters_max;
    const auto [opened, is_new] = groups_.try_emplace(made->id(), std::move(made));
    if (!is_new) {
        throw_error(errc::invalid_options, "opening a Raft group: \"" + name + "\" is already open");
    }
    if (has_stopped_) {
        opened->second->close(stopped_reason);
    }
    request_tick();
    return group(*opened->second);
}

hosted_group& raft_service::group_named(const std::string& name) const {
    const auto found =
        std::ranges::find_if(groups_, [&](const auto& each) { return each.second->name() == name; });
    PHOENIX_ASSERT(found != groups_.end(), "the group is open");
    return *found->second;
}

void raft_service::limit_log(const std::string& name, std::size_t bytes) {
    group_named(name).log_share_max = bytes;
}

void raft_service::set_scheduler(std::function<void(std::function<void()>)> defer) {
    context_->defer = std::move(defer);
}

void raft_service::set_cluster_clock(std::function<std::uint64_t()> time_us) {
    context_->cluster_time = std::move(time_us);
}

format_declaration raft_service::format_of(const std::string& name, state_machine& machine) {
    const auto [oldest, latest] = machine.snapshot_versions();
    if (oldest == 0 || latest < oldest || latest - oldest > 1) {
        throw_error(errc::invalid_options,
                    fmt::format("opening the Raft group {}: expected one snapshot version or two successive "
                                "ones, from 1 on, found {} to {}",
                                name, oldest, latest));
    }
    // With two versions, nothing says which of them the parts describe.
    const std::unique_ptr<snapshot_parts> parts = oldest == latest ? machine.stream_parts() : nullptr;
    const std::string shape = parts != nullptr ? parts->shape() : "";
    const std::string opaque = "?state";
    format_declaration format{.name = format_catalog::name_of_group(name),
                              .version = latest,
                              .shape = shape.empty() ? opaque : shape};
    if (oldest < latest) {
        format.previous_shape = opaque;
        format.convert = [this, id = crdt::bytes_hash(name)] {
            return groups_.contains(id) && groups_.at(id)->finalize_upgrade();
        };
    }
    return format;
}

void raft_service::separate_from(std::uint64_t former_disk) noexcept {
    context_->former_disk = former_disk;
}

bool raft_service::has_other_disk(const member_id& member) const noexcept {
    const codec::raft_hello* const greeting = member.node == context_->self.node
                                                  ? &context_->links.own_greeting()
                                                  : context_->links.greeting_of(member.node);
    return greeting != nullptr && greeting->disk != member.disk;
}

bool raft_service::is_running() const noexcept {
    return runner_ != nullptr && runner_->is_running();
}

const service_settings& raft_service::options() const noexcept {
    return context_->options;
}

void raft_service::write_metrics(telemetry::metric_writer& out) const {
    group_metrics metrics(out, context_->options.metrics_groups_max);
    for (const auto& [id, each] : groups_) {
        if (each->is_reported()) {
            metrics.add(*each);
        }
    }
    metrics.finish();
}

// --- Running.

net::task<> raft_service::run() {
    const scope_exit guard([this] {
        has_stopped_ = true;
        for (const auto& [id, each] : groups_) {
            each->close(stopped_reason);
        }
    });
    for (std::string logged;; co_await net::sleep_for(std::chrono::seconds(5))) {
        try {
            co_return co_await run_groups();
        } catch (const std::system_error& e) {
            // The member list stays in force without its group, so a node that has no other goes on, and tries again.
            const bool has_others =
                std::ranges::any_of(groups_, [](const auto& each) { return !each.second->keeps_list(); });
            if (net::is_canceled(e.code()) || (has_others && options().failure_stops_node)) {
                throw;
            }
            if (std::exchange(logged, e.what()) != e.what()) {
                context_->loop.log(
                    net::log_level::error, raft_component, "raft_failed",
                    fmt::format("{}: {}",
                                has_others ? "Raft groups cannot be used on this node until it is restarted"
                                           : "this node cannot vote on the member list",
                                e.what()),
                    {{"reason", e.what()}});
            }
            if (has_others) {
                co_return;
            }
        }
    }
}

net::task<> raft_service::run_groups() {
    if (!options().directory.empty() || context_->find_saved) {
        // The node first checks that this release can read its directory and its backup. Otherwise, no file may change.
        co_await context_->cluster.until_tick();
    }
    // If the folder has vanished since, the path may lead to another disk, on which nothing must be created.
    if (context_->self.disk == 0 && !options().parent.empty() &&
        options().directory == options().parent + "/raft") {
        co_await create_subfolder(options().parent, options().directory);
    }
    std::optional<net::file> lock;
    if (!context_->options.directory.empty()) {
        lock = co_await patient::lock_directory(context_->options.directory);
    }
    std::string doubt;
    const auto is_discarded = [](const auto& each) {
        return each.second->is_discarded();
    };
    do {
        doubt = co_await run_as_member(doubt);
    } while (!doubt.empty() || std::ranges::any_of(groups_, is_discarded));
}

[[gnu::cold]] net::task<std::string> raft_service::run_as_member(std::string doubt) {
    const bool is_overruled = !doubt.empty() && std::ranges::any_of(groups_, [](const auto& each) {
        return each.second->audit().found() == state_audit::verdict::overruled;
    });
    context_->was_contradicted = context_->was_contradicted || is_overruled;
    std::optional<directory_content> content;
    if (!context_->options.directory.empty()) {
        for (const auto& [id, each] : groups_) {
            if (each->is_discarded()) {
                co_await patient::retry([&] { return mark_discarded(context_->options.directory, id); });
            }
        }
        const std::string_view aside = is_overruled ? contradicted_prefix : damaged_prefix;
        content = co_await open_directory(context_.get(), doubt, aside);
    } else {
        // Without a directory, the votes of earlier processes are lost. Under its old id, the node could vote twice in
        // one term.
        context_->self.disk = new_disk_id(context_->loop);
        if (!doubt.empty()) {
            context_->loop.log(net::log_level::error, raft_component, "raft_data_damaged",
                               "the Raft data of this node cannot be trusted, so the groups get their data "
                               "from the other members. The reason: " +
                                   doubt,
                               {{"reason", doubt}});
        }
    }
    if (context_->was_contradicted) {
        context_->loop.log(net::log_level::error, raft_component, "raft_entries_lost",
                           context_->describe_loss(), {{"node", context_->self.node}});
    }
    group_runner runner(*context_, groups_, std::move(content));
    runner_ = &runner;
    const scope_exit guard([this] {
        runner_ = nullptr;
        request_tick(); // for delays_stop()
    });
    co_return co_await runner.run();
}

// --- Health.

[[gnu::cold]] net::task<> raft_service::test_groups(net::monotonic_time deadline) {
    // An entry in each group would grow the logs of thousands of idle ones. So the groups take turns. Those in which
    // requests fail do not wait for theirs, but have a limit of their own.
    constexpr std::size_t writers_max = 4;
    const net::monotonic_time began = context_->loop.now();
    std::size_t turns = 0;
    std::size_t suspects = 0;
    std::vector<net::task<>> tests;
    for (auto next = groups_.upper_bound(last_written_); tests.size() < groups_.size(); ++next) {
        next = next == groups_.end() ? groups_.begin() : next;
        hosted_group& group = *next->second;
        const bool has_turn =
            group.is_running() && group.core().log().members().has(context_->self) && turns++ < writers_max;
        last_written_ = has_turn ? group.id() : last_written_;
        const bool writes = has_turn || (group.has_failed_requests() && suspects++ < writers_max);
        tests.push_back(group.test(writes, deadline));
    }
    co_await net::when_all(std::move(tests));
    // A disk that has kept the writers waiting would do the same to the groups that have only read.
    if (unsynced_age() > (deadline - began) / 2) {
        for (const auto& [id, each] : groups_) {
            each->last_test = "the disk of this node hangs, or is full";
        }
    }
}

[[gnu::cold]] std::vector<tested_group> raft_service::tested_groups(std::size_t first,
                                                                    std::size_t count) const {
    std::vector<tested_group> found;
    auto each = std::next(groups_.begin(), static_cast<std::ptrdiff_t>(std::min(first, groups_.size())));
    for (; each != groups_.end() && found.size() < count; ++each) {
        const hosted_group& group = *each->second;
        found.push_back({group.status(), group.last_test, group.has_failed_requests(), group.is_reported()});
    }
    return found;
}

net::nanoseconds raft_service::unsynced_age() const noexcept {
    return runner_ != nullptr ? runner_->unsynced_age() : net::nanoseconds(0);
}

bool raft_service::is_disk_full() const noexcept {
    return runner_ != nullptr && runner_->is_disk_full();
}

bool raft_service::has_damaged_files() const noexcept {
    return context_->has_damaged_files;
}

// --- Backups.

std::vector<std::string> raft_service::group_names() const {
    std::vector<std::string> names;
    for (const auto& each : groups_) {
        names.push_back(each.second->name());
    }
    return names;
}

net::task<group_snapshot> raft_service::snapshot_of(std::string name, net::nanoseconds timeout) {
    hosted_group& group = group_named(name);
    group_snapshot taken;
    if (group.is_running() && !group.has_data()) {
        survey peers(group);
        std::string obstacle;
        try {
            co_await net::with_deadline(peers.complete(&obstacle), timeout);
        } catch (const std::system_error& e) {
            rethrow_if_canceled(e);
            throw_error(errc::unavailable, fmt::format("looking for group {}: {}", name, obstacle));
        }
        taken.holder = node_id(peers.find(&codec::raft_survey::has_group));
        // A group whose members have all lost their logs looks like one that was never created.
        if (!group.has_data() && taken.holder == 0 &&
            (context_->has_damaged_files || peers.find(&codec::raft_survey::has_damaged_files) != 0)) {
            throw_error(errc::unavailable,
                        "no node has the group, but its data may be in files raft/damaged-*. "
                        "To give it up, remove these files and start their nodes again");
        }
        if (!group.has_data() && (taken.holder == 0 || group.voters_wanted == 0)) {
            co_return taken;
        }
    }
    if (const group_status now = group.status();
        group.voters_wanted == 0 && !now.members.voters.empty() && !now.members.has(now.self)) {
        taken.holder = now.members.voters.front().id.node;
        co_return taken;
    }
    if (group.is_stuck()) {
        taken.failure = group.failure();
    } else {
        const result<> current = co_await group.catch_up(timeout);
        if (!group.has_data() || !group.is_running() || group.is_restoring()) {
            current.throw_if_failed();
        }
        taken.failure = current ? "" : to_string(current);
    }
    taken.records = std::make_unique<snapshot_encoder>(group.point(), group.state().snapshot_for_backup());
    co_return taken;
}

void raft_service::restore_from(saved_group_finder find) {
    context_->find_saved = std::move(find);
}

net::task<> raft_service::until_restored(std::string name, log_index last) {
    const std::uint64_t id = crdt::bytes_hash(name);
    for (;;) {
        hosted_group* const group = groups_.contains(id) ? groups_.at(id).get() : nullptr;
        // A later entry shows that a majority has the saved state, so no empty member can replace it.
        if (group != nullptr && group->applied() > last) {
            co_return;
        }
        if (group != nullptr && group->is_running() && !group->has_data() && group->voters_wanted == 0) {
            survey peers(*group);
            std::string obstacle;
            co_await peers.complete(&obstacle);
            if (peers.find(&codec::raft_survey::has_group) != 0 && group->promised.cluster_id == 0) {
                co_return;
            }
        }
        co_await net::sleep_for(survey_interval);
    }
}

// --- Joining and leaving.

net::task<> raft_service::bootstrap_groups(std::string_view skipped, net::nanoseconds timeout) {
    for (const auto& each : groups_) {
        if (hosted_group* const group = each.second.get(); group->name() != skipped) {
            co_await bootstrap_group(group, true, timeout);
        }
    }
}

std::vector<member_change> raft_service::plan_changes(const std::string& name, wanted_members wanted) {
    return raft::plan_changes(group_named(name), std::move(wanted));
}

net::task<> raft_service::make_change(const std::string& name, member_change change,
                                      net::nanoseconds timeout) {
    return raft::make_change(&group_named(name), change, timeout);
}

net::task<> raft_service::until_started(const std::string& name, net::nanoseconds timeout) {
    hosted_group& group = group_named(name);
    return group.wait_while([&group] { return group.is_restoring() ? group.diagnose() : std::string(); },
                            "starting", timeout);
}

net::task<> raft_service::until_rejoined(net::nanoseconds timeout) {
    const net::monotonic_time deadline = net::later(context_->loop.now(), timeout);
    for (const auto& each : groups_) {
        hosted_group* const group = each.second.get();
        co_await wait_for_membership(group, deadline);
    }
}

net::task<std::string> raft_service::give_up_votes(net::nanoseconds timeout) {
    const net::monotonic_time deadline = net::later(context_->loop.now(), timeout);
    ++giving_up_;
    const scope_exit guard([this] {
        --giving_up_;
        announce_leaving();
    });
    announce_leaving();
    for (;;) {
        const auto needed = std::ranges::find_if(groups_, [](const auto& each) {
            return each.second->voters_wanted != 0 && may_be_voter(*each.second);
        });
        if (needed == groups_.end()) {
            co_return std::string();
        }
        if (context_->loop.now() >= deadline) {
            co_return "the Raft group " + needed->second->name() +
                " still needs this node's vote: check that its other voters are up, and that a member with a "
                "disk can take over";
        }
        hosted_group* const group = needed->second.get();
        co_await group->until_tick(deadline);
    }
}

void raft_service::set_leaving(leaving_step step) {
    is_leaving_ = step != leaving_step::none;
    announce_leaving();
}

void raft_service::announce_leaving() {
    context_->links.set_leaving(is_leaving_ || giving_up_ > 0);
}

// --- The protocol.

void raft_service::attach(const node_context& node) {
    context_->cluster.attach(node);
    node.internals.host.announce_feature(codec::feature::raft_survey);
}

std::span<const codec::frame_kind> raft_service::kinds() const noexcept {
    static constexpr std::array all{codec::frame_kind::raft_hello, codec::frame_kind::raft_steps,
                                    codec::frame_kind::raft_snapshot, codec::frame_kind::raft_snapshot_ack,
                                    codec::frame_kind::raft_survey};
    return all;
}

void raft_service::link_up(net::monotonic_time /*now*/, link_id link, const link_peer& peer) {
    const node_id node = peer.replica.node;
    const bool has_small_frames = !context_->options.has_full_frames;
    context_->cluster.link_up(link, node,
                              !has_small_frames && (peer.features & codec::feature::raft_survey) != 0);
    if (has_small_frames) {
        has_unusable_link_ = true;
        return;
    }
    context_->links.add(link, peer);
    reset_peer(node); // the link may replace a link to an earlier process of that node
}

void raft_service::link_down(net::monotonic_time /*now*/, link_id link) noexcept {
    context_->cluster.link_down(link);
    if (const std::optional<node_id> node = context_->links.node_of(link)) {
        context_->links.remove(link);
        reset_peer(*node);
    }
}

void raft_service::reset_peer(node_id node) {
    if (is_running()) {
        runner_->reset_peer(node);
    }
}

void raft_service::receive(net::monotonic_time /*now*/, link_id link, const codec::received_frame& frame) {
    const std::optional<node_id> node = context_->links.node_of(link);
    if (!node) {
        return;
    }
    if (frame.kind() == codec::frame_kind::raft_hello) {
        context_->links.set_greeting(link, codec::decode<codec::raft_hello>(frame, codec::limits()));
    }
    dispatch(*node, frame);
}

void raft_service::dispatch(node_id node, const codec::received_frame& frame) {
    const codec::limits bounds;
    if (!is_running()) {
        return;
    }
    if (frame.kind() == codec::frame_kind::raft_hello) {
        runner_->receive(node, codec::decode<codec::raft_hello>(frame, bounds));
    } else if (frame.kind() == codec::frame_kind::raft_steps) {
        runner_->receive(node, codec::decode<codec::raft_steps>(frame, bounds));
    } else if (frame.kind() == codec::frame_kind::raft_survey) {
        runner_->receive(node, codec::decode<codec::raft_survey>(frame, bounds));
    } else if (frame.kind() == codec::frame_kind::raft_snapshot) {
        runner_->receive(node, codec::decode<codec::raft_snapshot>(frame, bounds));
    } else if (frame.kind() == codec::frame_kind::raft_snapshot_ack) {
        runner_->receive(node, codec::decode<codec::raft_snapshot_ack>(frame, bounds));
    }
}

void raft_service::tick(net::monotonic_time now, protocol_output& out) {
    if (is_running()) {
        if (groups_.size() > 1 && std::exchange(has_unusable_link_, false)) {
            context_->loop.log(net::log_level::error, raft_component, "raft_frames_too_small",
                               fmt::format("Raft groups cannot reach other nodes: raise "
                                           "tuning.delta.frames.frame_bytes_max to {} on all members",
                                           codec::limits().frame_bytes_max));
        }
        runner_->tick(now);
    }
    context_->cluster.tick();
    context_->links.flush(now, out);
    if (now >= report_due_ && on_log_bytes_) {
        report_log_bytes(now);
    }
}

void raft_service::set_memory_max(std::size_t bytes) {
    memory_max_ = bytes;
    divide_memory();
    for (const auto& [id, each] : groups_) {
        each->wake();
    }
}

void raft_service::divide_memory() noexcept {
    // A log keeps its entries in memory until a snapshot, even if their keys were removed.
    constexpr std::size_t share_min = 4096;
    const std::size_t groups = std::max<std::size_t>(groups_.size(), 2);
    context_->log_share = memory_max_ != 0 ? std::max(memory_max_ / 8 / groups, share_min) : SIZE_MAX;
}

void raft_service::report_log_bytes(net::monotonic_time now) {
    divide_memory(); // groups may have been opened
    std::size_t bytes = 0;
    for (const auto& [id, each] : groups_) {
        bytes += each->log_bytes();
    }
    on_log_bytes_(bytes);
    // The pause keeps this below 1 % of the time, however many groups there are.
    report_due_ = net::later(now, std::chrono::microseconds(100) * std::ssize(groups_));
}

bool raft_service::delays_stop() const noexcept {
    return is_running() && runner_->is_stopping();
}

net::monotonic_time raft_service::next_tick() const noexcept {
    return is_running() ? std::min(runner_->next_tick(), context_->links.next_flush()) : net::no_deadline;
}

void service_options::validate() const {
    group.validate();
    log.journal.validate("tuning.raft.log.journal.");
    constexpr options_check expect("node_options");
    // A message with a full batch of entries and the largest command must fit into a frame.
    expect(group.append_bytes_max <= 256UL * 1024, "tuning.raft_group.append_bytes_max", "at most 256 KiB");
    expect(log.checkpoint_after_bytes > 0, "tuning.raft.log.checkpoint_after_bytes", "at least 1");
    expect(apply_backlog_max.count() > 0, "tuning.raft.apply_backlog_max", "more than zero");
    expect(snapshot_after_entries > 0, "tuning.raft.snapshot_after_entries", "at least 1");
    expect(snapshot_after_bytes > 0, "tuning.raft.snapshot_after_bytes", "at least 1");
    expect(codec::is_available(snapshot_compression), "snapshot_compression",
           "an algorithm that this build has, such as zlib");
    expect(snapshot_bytes_per_second > 0, "tuning.raft.snapshot_bytes_per_second", "at least 1");
    expect(voters_max >= 3 && voters_max <= 7, "raft.voters_max", "from 3 to 7");
}

} // namespace phoenix::replication::raft
