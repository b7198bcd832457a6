#include <phoenix/replication/shard/persistence/recovery.hpp>

#include <phoenix/codec/messages.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/file_system.hpp>
#include <phoenix/replication/core/error.hpp>
#include <phoenix/replication/core/identity.hpp>
#include <phoenix/replication/storage/data_directory.hpp>
#include <phoenix/replication/storage/file_io.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <numeric>
#include <optional>
#include <utility>

namespace phoenix::replication {

recovery::recovery(net::loop& owner, object_store& objects, replicator& delta, member_exchange& members,
                   clock_exchange& clocks, std::string directory, std::uint64_t cluster, bool has_peers)
    : loop_(owner), objects_(objects), delta_(delta), members_(members), clocks_(clocks),
      directory_(std::move(directory)), cluster_(cluster), has_peers_(has_peers) {}

net::task<recovered_data> recovery::run() {
    std::uint64_t from = 1;
    const std::optional<snapshot_head> head = co_await find_snapshot(directory_);
    if (head) {
        expect_own(head->owner);
        co_await restore_snapshot(*head);
        from = head->next_record;
    }
    const std::uint64_t changes = objects_.changes();
    const batch_vector has = delta_.joined();
    const auto visit = [this](const record& each) {
        restore(each);
        objects_.pack(loop_.now());
    };
    found_.journal = co_await read_journal(directory_, from, visit);
    for (const record_range& each : found_.journal.damaged) {
        report_damage(fmt::format("records {} to {} of the journal cannot be read", each.first, each.last));
    }
    expect_own(found_.journal.owner);
    // This is no error, since a backup may be restored on any node.
    const node_id writer =
        found_.journal.owner.node == 0 && head ? head->owner.node : found_.journal.owner.node;
    if (writer != 0 && writer != objects_.self().node) {
        loop_.log(net::log_level::warning, "replication.durability", "directory_of_other_node",
                  fmt::format("expected the data of node {} in {}, found that of node {}: unless this is a "
                              "restore or a new id, check the id and the directory",
                              objects_.self().node, directory_, writer),
                  {{"directory", directory_}, {"peer", writer}});
    }
    expect_known_types();
    // A release that is refused changes no file.
    if (head) {
        co_await renew_snapshot_head(snapshot_path(directory_, head->id), *head);
    }
    if (!covered_.leq(delta_.joined())) {
        restore_leftovers(covered_);
    }
    delta_.end_restore(changes, has);
    found_.has_gap = found_.is_damaged || found_.journal.has_gap;
    const bool was_damaged = co_await exists(damage_mark(directory_));
    if (was_damaged && !found_.is_damaged) {
        report_damage("no peer has replaced the damaged part yet");
    }
    if (found_.is_damaged) {
        co_await mark_damage();
    }
    co_return std::move(found_);
}

net::task<> recovery::restore_snapshot(const snapshot_head& head) {
    const std::string path = snapshot_path(directory_, head.id);
    snapshot_content content =
        co_await read_snapshot(path, head, objects_, members_.list().formats(), &delta_.buffers());
    if (content.is_complete) {
        delta_.retired().prepare_restore(loop_.now(), content.has);
        delta_.restore_vector(content.has);
        for (batch_vector& each : content.watermarks) {
            // Skips watermarks that `content.has` does not cover: `phoenix-admin journal --repair` may have cleared it.
            if (each.leq(content.has)) {
                delta_.marks().raise(std::move(each));
            }
        }
    } else {
        report_damage("a part of " + path + " cannot be read");
    }
    objects_.timestamps().restore(content.latest);
    restore_members(content.members);
    if (content.is_complete) {
        delta_.unsent().restore(loop_.now(), std::move(content.unsent));
    }
    covered_ = std::move(content.covered);
    found_.snapshot_id = head.id;
    found_.snapshot_bytes = head.bytes;
    found_.snapshot_raw_bytes = head.raw_bytes;
}

void recovery::restore(const record& found) {
    if (found.kind == clock_record) {
        crdt::byte_reader in(found.payload);
        const std::uint64_t time_us = in.read_fixed64();
        return clocks_.restore(loop_.now(), {time_us, in.read_fixed64()});
    }
    codec::frame_reader reader(any_limits());
    std::vector<codec::frame> frames;
    reader.feed(found.payload, [&](const codec::received_frame& each) { frames.push_back(each.share()); });
    if (frames.empty()) {
        return;
    }
    if (found.kind == batch_record || found.kind == unstamped_batch_record) {
        // The observer is detached, since it would append the batch to the journal a second time.
        batch_observer* const observer = delta_.set_observer(nullptr);
        delta_.restore_batch(
            loop_.now(), std::move(frames), found.kind == unstamped_batch_record, [this](std::uint64_t type) {
                return !former_types_.empty() && !std::ranges::binary_search(former_types_, type);
            });
        delta_.set_observer(observer);
    } else if (found.kind == held_record) {
        delta_.unsent().restore_held(
            from_wire(codec::decode<codec::behind>(frames.front(), any_limits()).has));
        delta_.unsent().trim();
    } else if (found.kind == members_record) {
        const auto page = codec::decode<codec::members>(frames.front(), any_limits());
        if (!page.formats.empty()) {
            members_.list().formats().restore(page.formats, directory_);
        }
        restore_members(page.rows);
    }
}

void recovery::restore_members(std::span<const codec::member> rows) {
    for (const codec::member& each : rows) {
        if (each.node == objects_.self().node) {
            former_types_ = each.types;
        }
        try {
            members_.restore(each);
        } catch (const std::system_error& e) {
            loop_.log(net::log_level::warning, "replication.durability", "member_row_dropped",
                      fmt::format("the saved details of node {} are dropped: {}", each.node, e.what()),
                      {{"directory", directory_}, {"peer", each.node}});
            members_.merge(
                {.node = each.node, .listing = each.listing % 2, .is_dismissed = each.is_dismissed});
        }
    }
}

void recovery::restore_leftovers(const batch_vector& covered) {
    std::vector<std::size_t> all(objects_.indices());
    std::iota(all.begin(), all.end(), std::size_t{0});
    delta_.restore_leftovers(loop_.now(), all, covered);
}

void recovery::report_damage(const std::string& what) {
    const std::string text = fmt::format("the data in {} is damaged: {}", directory_, what);
    if (!has_peers_) {
        throw_error(errc::unreadable_data,
                    text + ". No peer is configured that could replace the data. Restore a backup, or use "
                           "phoenix-admin journal --repair to continue without the damaged part");
    }
    found_.is_damaged = true;
    loop_.log(net::log_level::error, "replication.durability", "data_damaged",
              text + "; peers will repair it", {{"directory", directory_}, {"reason", text}});
}

net::task<> recovery::mark_damage() {
    const net::file mark = co_await net::file::open(damage_mark(directory_), write_or_create);
    co_await net::sync_directory(directory_);
}

void recovery::expect_own(const journal_owner& before) const {
    if (before.cluster != 0 && before.cluster != cluster_) {
        throw_error(errc::invalid_options,
                    "opening " + directory_ +
                        ": it contains the data of another cluster; check the names of the "
                        "cluster and the directory");
    }
}

void recovery::expect_known_types() const {
    for (const std::uint64_t type : objects_.skipped_types()) {
        if (objects_.types().find(type) == nullptr &&
            std::ranges::find(former_types_, type) != former_types_.end()) {
            throw_error(
                errc::unknown_type,
                fmt::format("reading {}: it contains changes of {}, which this program has "
                            "not registered. Register the type with type_registry::add or in a schema, even "
                            "if the program "
                            "no longer opens it, or start with an empty directory",
                            directory_, members_.list().formats().describe_type(type)));
        }
    }
}

} // namespace phoenix::replication
