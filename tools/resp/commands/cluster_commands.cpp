#include <phoenix/crdt/version_vector.hpp>
#include <phoenix/replication/unstable.hpp>

#include <resp/commands/command.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <limits>
#include <optional>
#include <string>
#include <system_error>

namespace resp {

namespace {

std::uint64_t seconds_since_1970(net::wall_time at) {
    return static_cast<std::uint64_t>(
        std::chrono::duration_cast<std::chrono::seconds>(at.time_since_epoch()).count());
}

/// Replaces control characters by spaces, since the text may quote bytes from an unknown peer.
std::string printable(std::string text) {
    std::ranges::replace_if(text, [](char each) { return static_cast<unsigned char>(each) < ' '; }, ' ');
    return text;
}

/// Builds a map for a reply. The entries are buffered, since RESP puts their count first.
class pairs {
public:
    explicit pairs(int protocol) : entries_(protocol) {}

    pairs& add(std::string_view name, std::uint64_t value) {
        this->name(name).integer(static_cast<std::int64_t>(value));
        return *this;
    }

    pairs& add(std::string_view name, std::string_view value) {
        this->name(name).bulk(value);
        return *this;
    }

    pairs& add(std::string_view name, bool value) {
        this->name(name).boolean(value);
        return *this;
    }

    /// Writes the name of an entry. The caller must write the value to the returned writer.
    reply_writer& name(std::string_view name) {
        ++count_;
        return entries_.key(name);
    }

    void write_to(reply_writer& reply) const {
        reply.map(count_);
        reply.append(entries_);
    }

private:
    reply_writer entries_;
    std::size_t count_ = 0;
};

void write(reply_writer& reply, const crdt::version_vector& vector) {
    pairs entries(reply.protocol());
    for (const auto& [replica, number] : vector) {
        entries.add(replication::to_string(replica), number);
    }
    entries.write_to(reply);
}

[[nodiscard]] std::uint64_t microseconds_of(net::nanoseconds time) {
    return static_cast<std::uint64_t>(std::chrono::duration_cast<std::chrono::microseconds>(time).count());
}

void write(reply_writer& reply, const replication::lag_status& lag) {
    pairs(reply.protocol())
        .add("reason", replication::to_string(lag.reason))
        .add("backlog_batches", lag.batches)
        .add("backlog_changes", lag.changes)
        .add("backlog_bytes", lag.bytes)
        .add("backlog_age_us", microseconds_of(lag.age))
        .write_to(reply);
}

void write(reply_writer& reply, const replication::transfer_status& transfer) {
    pairs(reply.protocol())
        .add("keys", transfer.objects)
        .add("expected_keys", transfer.objects_expected)
        .add("bytes", transfer.bytes)
        .add("elapsed_us", microseconds_of(transfer.elapsed))
        .write_to(reply);
}

void write(reply_writer& reply, const replication::link_status& link) {
    pairs out(reply.protocol());
    out.add("peer", link.peer.node)
        .add("incarnation", link.peer.incarnation)
        .add("address", link.address)
        .add("software", link.software)
        .add("dialled", link.dialled)
        .add("relay", link.relay)
        .add("protection", replication::to_string(link.protection))
        .add("round_trip_us", static_cast<std::uint64_t>(link.round_trip.count() / 1000))
        .add("received_bytes", link.received_bytes)
        .add("sent_bytes", link.sent_bytes)
        .add("queued_bytes", std::uint64_t{link.queued_bytes})
        .add("unacknowledged_bytes", std::uint64_t{link.unacknowledged_bytes})
        .add("window_bytes", link.window_bytes)
        .add("compression", phoenix::codec::to_string(link.packing.method))
        .add("compressed_from_bytes", link.packing.raw_bytes)
        .add("compressed_to_bytes", link.packing.compressed_bytes)
        .add("compression_us", static_cast<std::uint64_t>(link.packing.time.count() / 1000));
    write(out.name("lag"), link.lag);
    if (link.outgoing_transfer) {
        write(out.name("transfer_out"), *link.outgoing_transfer);
    }
    if (link.incoming_transfer) {
        write(out.name("transfer_in"), *link.incoming_transfer);
    }
    out.write_to(reply);
}

void write(reply_writer& reply, const replication::peer_status& peer) {
    pairs out(reply.protocol());
    out.add("peer", peer.replica.node)
        .add("incarnation", peer.replica.incarnation)
        .add("linked", peer.is_linked)
        .add("cut", peer.is_cut)
        .add("member", peer.is_member)
        .add("suspected", peer.is_suspected)
        .add("phi", static_cast<std::uint64_t>(peer.phi))
        .add("batches_behind", peer.batches_behind);
    write(out.name("lag"), peer.lag);
    write(out.name("vector"), peer.has);
    out.write_to(reply);
}

void write(reply_writer& reply, const replication::target_status& target) {
    pairs(reply.protocol())
        .add("name", target.name)
        .add("address", target.address)
        .add("peer", target.node)
        .add("self", target.is_self)
        .add("linked", target.is_linked)
        .add("reason", target.failure)
        .write_to(reply);
}

void write(reply_writer& reply, const replication::refusal_status& refused) {
    pairs(reply.protocol())
        .add("peer", refused.node)
        .add("address", refused.address)
        .add("at", seconds_since_1970(refused.at))
        .add("reason", refused.reason)
        .write_to(reply);
}

void write(reply_writer& reply, const replication::peer_convergence& peer) {
    using enum replication::agreement;
    pairs(reply.protocol())
        .add("peer", peer.peer.node)
        .add("keys", std::string_view(peer.state == equal       ? "equal"
                                      : peer.state == different ? "different"
                                                                : "unknown"))
        .add("differing_keys", peer.differing_objects)
        .add("since", peer.since_us / 1'000'000)
        .write_to(reply);
}

void write(reply_writer& reply, const replication::gc_status& status) {
    pairs out(reply.protocol());
    out.add("pinned_bytes", std::uint64_t{status.pinned_bytes})
        .add("blocked_by", status.blocked_by)
        .add("waiting_ms", static_cast<std::uint64_t>(status.waiting.count() / 1'000'000))
        .add("fold_blocked_by", status.fold_blocked_by)
        .add("collected_keys", status.collected_objects)
        .add("folded_keys", status.folded_objects)
        .add("early_collections", status.early_collections)
        .add("late_renewals", status.late_renewals);
    reply_writer& absent = out.name("absent");
    absent.array(status.absent.size());
    for (const std::uint64_t id : status.absent) {
        absent.integer(static_cast<std::int64_t>(id));
    }
    write(out.name("watermark"), status.watermark);
    out.write_to(reply);
}

void write(reply_writer& reply, const replication::memory_status& status, std::uint64_t used) {
    pairs(reply.protocol())
        .add("limit", std::uint64_t{status.limit})
        .add("used", used)
        .add("batches_share", std::uint64_t{status.batches.share})
        .add("batches_used", std::uint64_t{status.batches.used})
        .add("journal_share", std::uint64_t{status.journal.share})
        .add("journal_used", std::uint64_t{status.journal.used})
        .add("gc_share", std::uint64_t{status.gc.share})
        .add("gc_used", std::uint64_t{status.gc.used})
        .add("keys_share", std::uint64_t{status.objects_share})
        .add("keys_used", std::uint64_t{status.objects_used})
        .write_to(reply);
}

void write(reply_writer& reply, const replication::member_lag& lag) {
    pairs(reply.protocol())
        .add("peer", lag.node)
        .add("text", std::string_view(replication::to_string(lag)))
        .add("route", replication::to_string(lag.reached))
        .add("changes_behind", lag.changes)
        .add("behind_us", microseconds_of(lag.age))
        .add("differing_keys", lag.differing_objects)
        .write_to(reply);
}

void write(reply_writer& reply, const replication::logged_update& update) {
    const std::string clock = fmt::format("{}:{}", replication::to_string(update.origin), update.batch);
    pairs(reply.protocol())
        .add("number", update.number)
        .add("command", update.operation)
        .add("key", update.key)
        .add("key_bytes", std::uint64_t{update.key_bytes})
        .add("time_us", update.time_us)
        .add("clock", clock)
        .write_to(reply);
}

[[nodiscard]] std::string describe_transfer(const std::string& prefix,
                                            const std::optional<replication::transfer_status>& transfer) {
    if (!transfer) {
        return {};
    }
    return fmt::format(",{0}_keys={1},{0}_expected_keys={2},{0}_bytes={3}", prefix, transfer->objects,
                       transfer->objects_expected, transfer->bytes);
}

[[nodiscard]] std::string describe_link(const replication::link_status& link) {
    return fmt::format(",unacknowledged_bytes={},window_bytes={},round_trip_us={},sent_bytes={},received_"
                       "bytes={},relay={}",
                       link.unacknowledged_bytes, link.window_bytes, microseconds_of(link.round_trip),
                       link.totals.sent_bytes, link.totals.received_bytes, link.relay) +
           describe_transfer("transfer_out", link.outgoing_transfer) +
           describe_transfer("transfer_in", link.incoming_transfer);
}

template <class All>
void write_all(reply_writer& reply, const All& all) {
    reply.array(all.size());
    for (const auto& each : all) {
        write(reply, each);
    }
}

} // namespace

std::string to_string(const std::vector<net::endpoint>& addresses) {
    std::string text;
    for (const net::endpoint& each : addresses) {
        text += (text.empty() ? "" : " ") + each.to_string();
    }
    return text.empty() ? "nowhere" : text;
}

void run_phoenix_status(call& c) {
    const replication::node_status status = c.owner.peers().status();
    pairs out(c.reply.protocol());
    out.add("id", status.self.node)
        .add("incarnation", status.self.incarnation)
        .add("cluster", status.cluster)
        .add("driver", status.driver)
        .add("listens", std::string_view(to_string(status.listens)))
        .add("fenced", status.is_fenced)
        .add("time_provisional", status.is_time_provisional)
        .add("loading", c.owner.is_loading())
        .add("loading_obstacle", std::string_view(status.loading_obstacle))
        .add("keys", std::uint64_t{c.keys().size()})
        .add("deleted_keys", std::uint64_t{c.keys().deleted()})
        .add("expired_keys", std::uint64_t{c.keys().expired()})
        .add("clashing_keys", std::uint64_t{c.keys().clashing()})
        .add("hidden_slots", std::uint64_t{c.keys().hidden_slots()})
        .add("pending_keys", std::uint64_t{status.pending_objects})
        .add("buffered_bytes", std::uint64_t{status.buffered_bytes})
        .add("buffered_batches", std::uint64_t{status.buffered_batches})
        .add("evicted_batches", status.evicted_batches)
        .add("receives_transfer", status.receives_transfer)
        .add("transfers_sent", status.delta.transfers_sent)
        .add("transfers_joined", status.delta.transfers_joined)
        .add("batches_made", status.delta.batches_made)
        .add("batches_joined", status.delta.batches_joined)
        .add("merkle_root", replication::to_hex(status.convergence.root))
        .add("converged_peers", status.convergence.converged_members)
        .add("shards", status.convergence.shards)
        .add("converged_shards", status.convergence.converged_shards)
        .add("repaired_keys", status.convergence.repaired)
        .add("repair_us", static_cast<std::uint64_t>(status.convergence.busy.count() / 1000));
    out.name("converged_ratio").real(status.convergence.converged_ratio());
    write(out.name("gc"), status.gc);
    write(out.name("memory"), status.memory, c.owner.peers().used_memory());
    write(out.name("vector"), status.has);
    write_all(out.name("links"), status.links);
    write_all(out.name("peers"), status.peers);
    write_all(out.name("targets"), status.targets);
    write_all(out.name("refused"), status.refusals);
    write_all(out.name("compared"), status.convergence.peers);
    out.write_to(c.reply);
}

void run_phoenix_lag(call& c) {
    const replication::cluster_lag lag = c.owner.peers().lag();
    pairs out(c.reply.protocol());
    out.add("converged", lag.has_converged())
        .add("up_to_date", std::uint64_t{lag.up_to_date()})
        .add("missing_batches", lag.missing_batches);
    write_all(out.name("peers"), lag.members);
    out.write_to(c.reply);
}

void run_phoenix_updates(call& c) {
    if (c.count() > 2) {
        refuse_syntax();
    }
    const std::int64_t count = c.count() == 2 ? integer_argument(c[1]) : 10;
    if (count < 0) {
        refuse(fmt::format("ERR expected a count of 0 or more, found {}", count));
    }
    write_all(c.reply, c.owner.peers().recent_updates(static_cast<std::size_t>(count)));
}

/// Replaces commas and equals signs, which clients treat as separators in the lines of INFO.
std::string field_value(const std::string& text) {
    std::string value = printable(text);
    std::ranges::replace(value, ',', ';');
    std::ranges::replace(value, '=', ':');
    return value;
}

std::string describe_peers(const replication::node_status& status) {
    std::string text;
    std::size_t number = 0;
    for (const replication::peer_status& each : status.peers) {
        text +=
            fmt::format("phoenix_peer{}:peer={},linked={:d},reason={},backlog_batches={},backlog_bytes={},"
                        "backlog_age_us={}",
                        number++, each.replica.node, each.is_linked, replication::to_string(each.lag.reason),
                        each.lag.batches, each.lag.bytes, microseconds_of(each.lag.age));
        const auto link = std::ranges::find(status.links, each.replica, &replication::link_status::peer);
        text += (link != status.links.end() ? describe_link(*link) : "") + "\r\n";
    }
    return text;
}

std::string describe_targets(const replication::node_status& status) {
    std::string text = fmt::format("phoenix_targets:{}\r\n", status.targets.size());
    std::size_t number = 0;
    for (const replication::target_status& each : status.targets) {
        if (each.is_missing()) {
            text += fmt::format("phoenix_unlinked{}:name={},address={},peer={},reason={}\r\n", number++,
                                field_value(each.name), field_value(each.address), each.node,
                                field_value(each.failure));
        }
    }
    number = 0;
    for (const replication::refusal_status& each : status.refusals) {
        text +=
            fmt::format("phoenix_refused_peer{}:peer={},address={},at={},reason={}\r\n", number++, each.node,
                        field_value(each.address), seconds_since_1970(each.at), field_value(each.reason));
    }
    return text;
}

void run_phoenix_peer(call& c) {
    const std::string address(c[2]);
    bool has_changed = false;
    if (c.is(1, "ADD")) {
        try {
            has_changed = c.owner.peers().dial(address);
        } catch (const std::system_error& e) {
            refuse("ERR expected an address such as 10.0.0.1:7001 or host:7001, found " +
                   printable(e.what()));
        }
    } else if (c.is(1, "REMOVE")) {
        has_changed = c.owner.peers().stop_dialling(address);
    } else {
        refuse(fmt::format("ERR expected ADD or REMOVE, found '{}'", c[1]));
    }
    c.reply.integer(has_changed ? 1 : 0);
}

node_id peer_argument(std::string_view text) {
    const std::int64_t id = integer_argument(text);
    if (id < 1) {
        refuse("ERR the id of a peer is at least 1");
    }
    return node_id(static_cast<std::uint64_t>(id));
}

void run_phoenix_forget(call& c) {
    if (c.client.runs_block) {
        refuse("ERR PHOENIX.FORGET is not allowed inside MULTI");
    }
    c.then.what = outcome::kind::agree;
}

void run_phoenix_health(call& c) {
    if (c.client.runs_block) {
        refuse("ERR PHOENIX.HEALTH is not allowed inside MULTI");
    }
    c.then.what = outcome::kind::agree;
}

void run_phoenix_members(call& c) {
    if (c.client.runs_block) {
        refuse("ERR PHOENIX.MEMBERS is not allowed inside MULTI");
    }
    c.then.what = outcome::kind::agree;
}

void run_phoenix_raft(call& c) {
    if (c.client.runs_block) {
        refuse("ERR PHOENIX.RAFT is not allowed inside MULTI");
    }
    c.then.what = outcome::kind::agree;
}

void run_phoenix_repair(call& c) {
    if (c.count() > 2) {
        refuse(fmt::format("ERR expected at most one id of a peer, found {}", c.count() - 1));
    }
    if (c.count() == 1) {
        c.owner.peers().repair_now();
    } else if (const node_id node = peer_argument(c[1]); !c.owner.peers().repair_now(node)) {
        refuse(fmt::format("ERR expected the id of a linked peer that supports repairs, found {}", node));
    }
    c.reply.ok();
}

void run_phoenix_sync(call& c) {
    if (c.client.runs_block) {
        refuse("ERR PHOENIX.SYNC is not allowed inside MULTI");
    }
    c.then.peer = peer_argument(c[1]);
    c.then.what = outcome::kind::sync;
}

void run_phoenix_turns(call& c) {
    if (c.is(1, "start")) {
        c.owner.start_measuring();
        c.reply.ok();
    } else if (c.is(1, "stop")) {
        const net::histogram_snapshot times = c.owner.stop_measuring();
        pairs(c.reply.protocol())
            .add("turns", times.count())
            .add("total_ns", times.sum())
            .add("median_ns", times.percentile(50))
            .add("p999_ns", times.percentile(99.9))
            .add("longest_ns", times.max())
            .write_to(c.reply);
    } else {
        refuse(fmt::format("ERR expected START or STOP, found '{}'", c[1]));
    }
}

void run_phoenix_link(call& c) {
    const node_id node = peer_argument(c[2]);
    const replication::node_status status = c.owner.peers().status();
    if (node == status.self.node) {
        refuse("ERR expected the id of another peer, found the id of this peer");
    }
    const bool is_known =
        std::ranges::any_of(status.peers, [&](const auto& each) { return each.replica.node == node; });
    if (!is_known) {
        refuse(fmt::format("ERR expected the id of a known peer, found {}", node));
    }
    if (c.is(1, "DOWN")) {
        c.owner.peers().cut(node);
    } else if (c.is(1, "UP")) {
        c.owner.peers().heal(node);
    } else {
        refuse(fmt::format("ERR expected DOWN or UP, found '{}'", c[1]));
    }
    c.reply.ok();
}

namespace {

[[nodiscard]] net::nanoseconds timeout_argument(std::string_view milliseconds) {
    const auto at_most = parse_integer(milliseconds);
    if (!at_most) {
        refuse("ERR timeout is not an integer or out of range");
    }
    if (*at_most < 0) {
        refuse("ERR timeout is negative");
    }
    constexpr std::int64_t longest_ms = std::numeric_limits<std::int32_t>::max();
    // In Redis, 0 means forever. Here, every wait ends after 25 days at the latest.
    return std::chrono::milliseconds(*at_most == 0 || *at_most > longest_ms ? longest_ms : *at_most);
}

/// Delays the reply until the client's last write has reached enough nodes, or until the timeout. `nodes` and `timeout`
/// are arguments of the command.
void wait_for_copies(call& c, outcome::kind what, std::string_view nodes, std::string_view timeout) {
    const std::int64_t wanted = integer_argument(nodes);
    c.then.at_most = timeout_argument(timeout);
    if (c.client.has_written) {
        c.client.mark = c.owner.peers().mark();
        c.client.has_written = false;
        c.client.needs_barrier = std::exchange(c.client.has_skipped_write, false);
    }
    c.then.what = what;
    c.then.mark = c.client.mark;
    c.then.nodes = wanted > 0 ? static_cast<std::size_t>(wanted) : 0;
}

} // namespace

void run_wait(call& c) {
    if (c.client.runs_block) {
        // Do not wait inside a MULTI block: mark() would send part of the block, but peers must receive it as a whole.
        c.reply.integer(0);
        return;
    }
    wait_for_copies(c, outcome::kind::wait, c[1], c[2]);
}

void run_waitaof(call& c) {
    const std::int64_t local = integer_argument(c[1]);
    if (local < 0 || local > 1) {
        refuse("ERR value is out of range, must be 0 or 1");
    }
    if (local == 1 && !c.owner.peers().brief_status().durability) {
        refuse("ERR WAITAOF cannot wait for this peer, since it keeps nothing on disk: start it with --data");
    }
    if (c.client.runs_block) {
        c.reply.array(2);
        c.reply.integer(0);
        c.reply.integer(0);
        return;
    }
    wait_for_copies(c, outcome::kind::wait_durable, c[2], c[3]);
    c.then.needs_local = local == 1;
}

void run_phoenix_token(call& c) {
    if (c.client.runs_block) {
        // token() would send the block's changes so far, but peers must receive all its changes together.
        refuse("ERR PHOENIX.TOKEN is not allowed in a block: send it after EXEC");
    }
    c.reply.bulk(c.owner.peers().token().to_string());
}

void run_phoenix_reach(call& c) {
    if (c.client.runs_block) {
        refuse("ERR PHOENIX.REACH is not allowed in a block: send it before MULTI");
    }
    c.then.at_most = timeout_argument(c[2]);
    c.client.awaited = replication::causal_token::parse(c[1]);
    c.then.what = outcome::kind::reach;
}

} // namespace resp
