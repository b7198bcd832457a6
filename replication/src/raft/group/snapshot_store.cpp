#include "raft/group/snapshot_store.hpp"

#include <phoenix/config.hpp>
#include <phoenix/net/background.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/replication/detail/storage/data_directory.hpp>
#include <phoenix/replication/error.hpp>

#include "raft/log/log_directory.hpp"
#include "raft/raft_component.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <exception>
#include <system_error>
#include <utility>

namespace phoenix::replication::raft {

namespace {

/// Writes the records to the file `path`, and returns their size. If `path` is empty, only reads the records.
[[nodiscard]] net::task<std::uint64_t> write_records(service_context* context, record_source* from,
                                                     std::string path) {
    std::optional<record_writer> file;
    if (!path.empty()) {
        file = co_await record_writer::create(path + std::string(unfinished_ending),
                                              context->options.snapshot_compression);
    }
    std::uint64_t bytes = 0;
    for (;;) {
        const std::span<const std::byte> next = co_await from->next();
        if (next.empty()) {
            break;
        }
        if (file) {
            co_await file->add(next);
        }
        bytes += next.size();
        co_await context->pace(next.size());
    }
    if (file) {
        co_await file->commit(std::move(path));
    }
    co_return bytes;
}

/// Opens a snapshot file, and retries after transient errors. Throws errc::unreadable_data if it is missing.
[[nodiscard]] net::task<std::unique_ptr<record_source>> open_with_retry(const service_context* context,
                                                                        std::string path) {
    for (;;) {
        try {
            file_records saved = co_await file_records::open(path);
            co_return std::make_unique<file_records>(std::move(saved));
        } catch (const std::system_error& e) {
            rethrow_if_canceled(e);
            if (e.code() == std::errc::no_such_file_or_directory) {
                throw_error(errc::unreadable_data, path + " is missing");
            }
            context->loop.log(net::log_level::error, raft_component, "raft_snapshot_failed",
                              std::string("a snapshot cannot be restored at the moment: ") + e.what(),
                              {{"reason", e.what()}});
        }
        co_await net::sleep_for(context->options.group.heartbeat_interval());
    }
}

/// The records of a saved group, at a new position.
class restored_records final : public record_source {
public:
    restored_records(const snapshot_point& point, std::unique_ptr<record_source> rest)
        : first_(first_snapshot_record(point)), rest_(std::move(rest)) {}

    [[nodiscard]] net::task<std::span<const std::byte>> next() override {
        if (!std::exchange(has_begun_, true)) {
            co_return std::span<const std::byte>(first_);
        }
        co_return co_await rest_->next();
    }

private:
    const std::vector<std::byte> first_;
    const std::unique_ptr<record_source> rest_;
    bool has_begun_ = false;
};

} // namespace

std::string snapshot_store::path() const {
    const group_file own{group_file::kind::snapshot, group_.id()};
    return log_ != nullptr ? own.path_in(group_.context().options.directory) : std::string();
}

// --- Saving.

bool snapshot_store::all_know(entry_kind kind) const {
    const service_context& context = group_.context();
    return std::ranges::all_of(group_.core().log().members().all(), [&](const member& each) {
        const codec::raft_hello* const greeting = context.links.greeting_of(each.id.node);
        return each.id.node == context.self.node ||
               (greeting != nullptr && entry_kind{greeting->entry_kind_max} >= kind);
    });
}

void snapshot_store::save_if_due() {
    const service_options& options = group_.context().options;
    consensus& core = group_.core();
    const log_index latest = core.log().snapshot().index;
    const std::uint64_t bytes = group_.applied_bytes() - saved_at_bytes_;
    if (core.log().spans_recovery() && group_.applied() >= core.log().members_since()) {
        save(false); // no member can be added until a snapshot covers the recovery
    }
    if (group_.has_outdated_entries()) {
        save(false); // the next release cannot replay these entries
    }
    const std::size_t share = group_.log_share();
    if (share < saved_at_share_ / 2 && group_.log_bytes() / 3 > share && group_.applied() > latest) {
        return save(false); // the log has grown under a higher limit
    }
    // The log must also have grown in proportion to the state. With a fixed threshold alone, a large state would be
    // rewritten for every few entries (Ongaro, section 5.1.2).
    if (group_.applied() <= latest || bytes <= snapshot_bytes_ / 4 || busy_.available() == 0) {
        return;
    }
    const std::uint64_t entries = group_.applied().value - latest.value;
    const auto is_due = [&](std::uint64_t thirds) {
        return entries * thirds / 3 >= options.snapshot_after_entries ||
               bytes * thirds / 3 >= std::min<std::uint64_t>(options.snapshot_after_bytes, share);
    };
    if (is_due(2) && bytes * 2 / 3 >= snapshot_bytes_ / 4) {
        save(false); // 50% past the threshold: stop waiting for the leader's `save_entry`
    } else if (is_due(3) && core.leading() != nullptr && asked_at_ != std::pair(latest, core.vote().term) &&
               all_know(state_report_entry)) {
        asked_at_ = {latest, core.vote().term};
        core.propose(group_.context().loop.now(), {0, save_entry, {}});
        group_.wake();
    }
}

void snapshot_store::save(bool is_common) {
    std::optional<net::semaphore::permit> permit = busy_.try_acquire();
    if (!permit || group_.is_restoring() || !group_.failure().empty()) {
        return;
    }
    saved_at_bytes_ = group_.applied_bytes();
    saved_at_share_ = group_.log_share();
    if (log_ == nullptr && !is_common) {
        group_.core().compact(group_.context().loop.now(), group_.point(), !group_.has_outdated_entries(),
                              saved_at_share_);
        return;
    }
    work_.spawn(run_save(std::move(*permit), snapshot_encoder(group_.point(), group_.state().snapshot()),
                         group_.state().encoding(), is_common));
}

net::task<> snapshot_store::run_save(net::semaphore::permit, snapshot_encoder records, std::uint64_t encoding,
                                     bool is_common) {
    service_context& context = group_.context();
    std::string failure;
    try {
        snapshot_bytes_ = co_await write_records(&context, &records, path());
    } catch (const std::system_error& e) {
        rethrow_if_canceled(e);
        failure = e.what();
    }
    if (!failure.empty()) {
        context.loop.log(net::log_level::error, raft_component, "raft_snapshot_failed",
                         fmt::format("saving a snapshot of group {}: {}", group_.name(), failure),
                         {{"group", group_.name()}, {"reason", failure}});
        co_await net::sleep_for(std::chrono::seconds(1)); // the disk may be full
        co_return;
    }
    // Only now is the file durable. Had the log been compacted earlier, a checkpoint could have released entries that
    // no snapshot covers after a crash.
    ++group_.counters.snapshots_saved;
    group_.core().compact(context.loop.now(), records.point(), !group_.has_outdated_entries(),
                          saved_at_share_);
    if (is_common) {
        const std::vector<std::byte> data =
            state_report{records.point().index, context.self, records.hash(), encoding}.encode();
        group_.core().propose(context.loop.now(), {0, state_report_entry, shared_bytes::copy_of(data)});
    }
    group_.wake();
}

net::task<std::unique_ptr<record_source>> snapshot_store::open() {
    if (!group_.failure().empty()) {
        throw_error(errc::unavailable, group_.failure()); // the state may be wrong
    }
    if (log_ == nullptr && group_.is_restoring()) {
        throw_error(errc::unavailable, "the state is still being restored");
    }
    if (log_ == nullptr) {
        co_return std::make_unique<snapshot_encoder>(group_.point(), group_.state().snapshot());
    }
    file_records saved = co_await file_records::open(path());
    co_return std::make_unique<file_records>(std::move(saved));
}

// --- Restoring.

void snapshot_store::restore_own() {
    if (group_.is_restoring()) {
        work_.spawn(run_restore(*busy_.try_acquire(), nullptr, path()));
    }
}

net::task<> snapshot_store::run_restore(net::semaphore::permit, std::unique_ptr<record_source> records,
                                        std::string from) {
    try {
        if (!records) {
            records = co_await open_with_retry(&group_.context(), std::move(from));
        }
        snapshot_decoder decoder;
        snapshot_bytes_ = 0;
        net::background_slice slice(group_.context().loop.background());
        for (bool is_first = true; !decoder.is_complete();) {
            const std::span<const std::byte> next = co_await records->next();
            slice.begin();
            snapshot_bytes_ += next.size();
            if (const std::optional<std::span<const std::byte>> part = decoder.take(next)) {
                group_.state().restore(*part, std::exchange(is_first, false));
            }
            if (slice.spend(net::background_slice::steps_for_bytes(next.size()))) {
                co_await net::next_turn();
            }
        }
        saved_at_bytes_ = group_.applied_bytes();
        group_.set_restoring(false);
    } catch (const std::exception& e) {
        const auto* const error = dynamic_cast<const std::system_error*>(&e);
        if (error != nullptr && net::is_canceled(error->code())) {
            throw;
        }
        const std::string why = fmt::format("restoring a snapshot of group {}: {}", group_.name(), e.what());
        if (error != nullptr && error->code() == errc::unreadable_data) {
            // Damaged bytes are cured by another member's copy. Intact bytes that cannot be decoded are not: that copy
            // would fail in the same way, and this one would be gone.
            group_.audit().distrust(state_audit::verdict::doubted, why);
            group_.wake();
        } else if (dynamic_cast<const crdt::decode_error*>(&e) != nullptr) {
            group_.stop_applying(why + ". If a release has changed the format, it must declare that in "
                                       "state_machine::snapshot_versions()");
        } else {
            group_.stop_applying(why);
        }
    }
}

net::task<> snapshot_store::install(partial_snapshot* arrived, member_id from, std::uint64_t session) {
    net::semaphore::permit permit = co_await busy_.acquire();
    consensus& core = group_.core();
    const snapshot_point point = arrived->point();
    const std::uint64_t cluster_id = core.log().members().cluster_id;
    if (cluster_id != 0 && cluster_id != point.members.cluster_id) {
        throw_error(errc::protocol_violation,
                    fmt::format("node {} belongs to a different group of the same name", from.node));
    }
    // Entries keep arriving during each wait, and this member may even be elected. So the question is asked twice.
    const auto is_needed = [&] {
        return point.index > core.log().ever_committed() && core.leading() == nullptr &&
               !core.disputes(group_.context().loop.now(), point);
    };
    if (!is_needed()) {
        co_return;
    }
    PHOENIX_ASSERT(point.index > core.log().snapshot().index,
                   "only a later snapshot replaces the one on which the log relies", point.index.value,
                   core.log().snapshot().index.value);
    // The file is durable before the core drops its log, and acknowledges the snapshot to the leader.
    std::unique_ptr<record_source> records = co_await arrived->commit(path());
    if (!is_needed()) {
        co_return; // a snapshot file that is ahead of the state does no harm
    }
    group_.set_restoring(true);
    core.installed(group_.context().loop.now(), from, session, point);
    ++group_.counters.snapshots_installed;
    if (log_ != nullptr) {
        log_->append_checkpoint(group_.id());
    }
    work_.spawn(run_restore(std::move(permit), std::move(records), {}));
}

// --- Bootstrapping.

net::task<> snapshot_store::start_from(saved_group saved, configuration members) {
    net::semaphore::permit permit = co_await busy_.acquire();
    const auto is_needed = [this] {
        return group_.is_running() && !group_.has_data();
    };
    saved_state first;
    // A member without the backup would begin its log in term 1. That entry must not pass for the saved state.
    first.vote.term = term(2);
    first.snapshot = {saved.last, first.vote.term, saved.time, std::move(members)};
    std::unique_ptr<record_source> records =
        std::make_unique<restored_records>(first.snapshot, std::move(saved.records));
    if (log_ != nullptr && is_needed()) {
        [[maybe_unused]] const std::uint64_t bytes =
            co_await write_records(&group_.context(), records.get(), path());
        records = nullptr;
    }
    if (!is_needed()) {
        co_return; // a snapshot file that is ahead of the state does no harm
    }
    group_.start(group_.host(), std::move(first));
    if (log_ != nullptr) {
        log_->append_checkpoint(group_.id());
    }
    work_.spawn(run_restore(std::move(permit), std::move(records), path()));
    group_.wake();
}

net::task<> snapshot_store::found() {
    service_context& context = group_.context();
    std::optional<net::semaphore::permit> permit = co_await busy_.acquire();
    if (group_.has_data()) {
        throw_error(errc::invalid_request, "bootstrapping group " + group_.name() + ": it exists already");
    }
    // A sole member with a damaged log looks like a new node. An empty group would hide the loss from its clients.
    if (context.has_damaged_files && !group_.keeps_list()) {
        throw_error(
            errc::invalid_request,
            fmt::format("bootstrapping group {}: its data may be in the files {}/damaged-*. To give it "
                        "up, remove these files and start this node again",
                        group_.name(), context.options.directory));
    }
    saved_state first;
    first.snapshot.members.cluster_id = context.loop.random() | 1;
    first.snapshot.members.voters.push_back({context.self});
    if (!group_.is_running()) {
        throw_error(errc::unavailable, "bootstrapping group " + group_.name() + ": this node is stopping");
    }
    if (std::optional<saved_group> saved = context.saved(group_.name())) {
        if (saved->is_outdated) {
            throw_error(errc::invalid_request,
                        fmt::format("bootstrapping group {}: the cluster has served since it was restored. "
                                    "Start this node again without node_options::restore_from",
                                    group_.name()));
        }
        permit.reset();
        net::task<> starting = start_from(*std::move(saved), first.snapshot.members);
        co_await std::move(starting);
        // The state is restored once the store is free again.
        permit = co_await busy_.acquire();
        if (!group_.is_running() || group_.core().log().members() != first.snapshot.members) {
            throw_error(errc::unavailable, "bootstrapping group " + group_.name() + ": it was interrupted");
        }
    } else {
        group_.start(group_.host(), std::move(first));
        if (log_ != nullptr) {
            log_->append_checkpoint(group_.id());
        }
    }
    group_.core().campaign(context.loop.now());
    group_.wake();
    co_await group_.until_applied(log_index(1)); // the first entry with a number is the no-op of this term
}

} // namespace phoenix::replication::raft
