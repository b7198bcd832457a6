#include "services/pubsub/pubsub_service.hpp"

#include <phoenix/codec/detail/message.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/telemetry.hpp>

#include "cluster/member_list.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>

namespace phoenix::replication {

namespace {

/// Publications wait in their outboxes while a link has queued this many bytes of them. So batches can pass them.
constexpr std::size_t publication_window = 256UL * 1024;
/// A link signals no event when it has room again. These are the pauses after some progress, and after none.
constexpr net::nanoseconds sending_pause = std::chrono::microseconds(100);
constexpr net::nanoseconds blocked_pause = std::chrono::milliseconds(2);

static_assert(pubsub::payload_bytes_max + 2 * pubsub::name_bytes_max <= codec::publication::packet_bytes_max);

void expect_message_part(std::string_view what, std::size_t bytes_max, std::size_t bytes) {
    if (bytes > bytes_max) [[unlikely]] {
        throw_error(errc::limit_exceeded,
                    fmt::format("expected {} of at most {} bytes, found {}", what, bytes_max, bytes));
    }
}

[[nodiscard]] std::size_t queued_publications(const link_peer& peer) {
    return peer.bulk_backlog ? peer.bulk_backlog(codec::frame_kind::publication) : 0;
}

[[nodiscard]] std::uint64_t count_messages(std::span<const std::byte> packet) {
    std::uint64_t count = 0;
    try {
        for (crdt::byte_reader in(packet); in.remaining() > 0;) {
            ++count;
            static_cast<void>(in.read_string());
            static_cast<void>(in.read_string());
        }
    } catch (const crdt::decode_error&) { // NOLINT(bugprone-empty-catch)
        // The rest of a malformed packet counts as one message.
    }
    return count;
}

} // namespace

pubsub_service::pubsub_service(const pubsub_options& options, const codec::limits& frames,
                               std::shared_ptr<presence_service> presence, batch_source batches)
    : options_(options), frames_(frames), presence_(std::move(presence)), batches_(std::move(batches)),
      topics_(std::make_shared<topic_table>(presence_)) {}

// --- The interface.

std::size_t pubsub_service::publish(std::string_view channel, std::string_view payload) {
    expect_message_part("a channel", name_bytes_max, channel.size());
    expect_message_part("a message", payload_bytes_max, payload.size());
    ++published_;
    room_.assign(room_prefix(topic_kind::channel)).append(channel);
    std::size_t receivers = 0;
    shared_packet large;
    presence_->for_each_reachable([&](const entry_table& owner, std::optional<link_id> link) {
        const std::size_t count = count_receivers(owner, room_);
        if (count == 0) {
            return;
        }
        if (packet_outbox& outbox = link ? links_.at(*link).outbox : own_; has_room(outbox)) {
            outbox.add({channel, payload}, large);
            receivers += count;
        }
    });
    if (receivers > 0) {
        has_work_ = true;
        request_tick();
    }
    return receivers;
}

bool pubsub_service::has_room(const packet_outbox& outbox) noexcept {
    const bool is_full = outbox.bytes() >= options_.backlog_bytes_max;
    dropped_ += is_full ? 1 : 0;
    has_unlogged_drop_ = has_unlogged_drop_ || is_full;
    return !is_full;
}

subscription pubsub_service::subscribe(topic_kind kind, std::string_view name, callback handler) {
    expect_message_part("a channel or pattern", name_bytes_max, name.size());
    return topics_->subscribe(kind, name, std::move(handler));
}

net::task<> pubsub_service::until_subscribed() {
    net::loop& loop = co_await net::this_loop();
    const std::uint64_t version = presence_->own_entries().version();
    const net::monotonic_time deadline = net::later(loop.now(), 2 * options_.wait_max);
    net::event_timer timeout(loop, confirmed_);
    timeout.set(deadline);
    while (has_topics(presence_->own_entries())) {
        bool must_wait = false;
        for (auto& [id, link] : links_) {
            if (link.known_version < version && !link.is_late) {
                link.is_late = loop.now() >= deadline && !is_confirming(link.peer.replica, version);
                must_wait = must_wait || !link.is_late;
            }
        }
        if (!must_wait) {
            break;
        }
        confirmed_.reset();
        co_await confirmed_.wait();
    }
}

std::size_t pubsub_service::subscribers(topic_kind kind, std::string_view name) const {
    const std::string room = std::string(room_prefix(kind)).append(name);
    std::size_t count = 0;
    presence_->for_each_reachable(
        [&](const entry_table& owner, auto) { count += count_subscribers(owner, room); });
    return count;
}

std::vector<std::string> pubsub_service::topics(topic_kind kind) const {
    std::vector<std::string_view> names;
    presence_->for_each_reachable([&](const entry_table& owner, auto) {
        for_each_topic(owner, kind, [&](std::string_view each, const auto&) { names.push_back(each); });
    });
    std::ranges::sort(names);
    return {names.begin(), std::unique(names.begin(), names.end())};
}

// --- Links.

std::span<const codec::frame_kind> pubsub_service::kinds() const noexcept {
    static constexpr std::array all{codec::frame_kind::publication};
    return all;
}

std::uint64_t pubsub_service::bulk_window() const noexcept {
    return 2 * publication_window;
}

void pubsub_service::link_up(net::monotonic_time /*now*/, link_id link, const link_peer& peer) {
    if (frames_.frame_bytes_max >= codec::presence_frame_bytes_min) {
        const bool never_confirms = (peer.features & codec::feature::no_pubsub) != 0;
        links_.emplace(link, link_state{.peer = peer, .is_late = never_confirms});
        has_work_ = true;
    }
}

void pubsub_service::link_down(net::monotonic_time /*now*/, link_id link) noexcept {
    links_.erase(link);
    confirmed_.set();
}

bool pubsub_service::is_linked(const crdt::replica_id& peer) const noexcept {
    return std::ranges::any_of(links_,
                               [&peer](const auto& each) { return each.second.peer.replica == peer; });
}

bool pubsub_service::is_confirming(const crdt::replica_id& peer, std::uint64_t version) const noexcept {
    const auto found = inboxes_.find(peer);
    return found != inboxes_.end() && !found->second.packets.empty() &&
           found->second.packets.back().known_version >= version;
}

void pubsub_service::receive(net::monotonic_time /*now*/, link_id link, const codec::received_frame& frame) {
    const auto piece = codec::decode<codec::publication>(frame.payload(), frames_);
    const auto found = links_.find(link);
    if (found == links_.end()) {
        return;
    }
    link_state& from = found->second;
    if (const std::size_t size = from.partial.size() + piece.bytes.size();
        size > codec::publication::packet_bytes_max) {
        throw_error(errc::protocol_violation,
                    fmt::format("publication: expected a packet of at most {} bytes, found {}",
                                codec::publication::packet_bytes_max, size));
    }
    from.partial.insert(from.partial.end(), piece.bytes.begin(), piece.bytes.end());
    if (piece.has_more) {
        return;
    }
    packet_inbox& inbox = inboxes_[from.peer.replica];
    inbox.packets.push_back({piece.after_batch, piece.known_version, std::exchange(from.partial, {})});
    inbox.bytes += inbox.packets.back().bytes.size() + packet_outbox::packet_overhead_bytes;
    has_work_ = true;
}

bool pubsub_service::delays_stop() const noexcept {
    return std::ranges::any_of(links_, [](const auto& each) {
        return each.second.outbox.bytes() > 0 || queued_publications(each.second.peer) > 0;
    });
}

// --- Ticks.

void pubsub_service::tick(net::monotonic_time now, protocol_output& out) {
    if (!confirmed_.is_set() && !has_topics(presence_->own_entries())) {
        // Nobody confirms to a node without subscriptions.
        confirmed_.set();
    }
    // The stopping node asks delays_stop() only after a tick, and a link that drains causes none.
    const bool is_draining = presence_->has_stopped() && delays_stop();
    if (!is_draining && !has_work_ && now < next_tick_ && presence_revision_ == presence_->revision())
        [[likely]] {
        return;
    }
    has_work_ = false;
    next_tick_ = is_draining ? net::later(now, blocked_pause) : net::no_deadline;
    presence_revision_ = presence_->revision();
    seal_packets();
    send_packets(now, out);
    deliver_packets(now, out);
    if (std::exchange(has_unlogged_drop_, false)) {
        out.log(net::log_level::warning, "messages_dropped",
                "published messages were dropped, since too many wait for one node "
                "(pubsub_options::backlog_bytes_max)",
                {{"total", dropped_}});
    }
}

void pubsub_service::seal_packets() {
    std::optional<std::uint64_t> last_batch;
    for (auto& [id, link] : links_) {
        const entry_table* const owner = presence_->shown_entries(link.peer.replica);
        const bool must_confirm = owner != nullptr && link.confirmed_version != owner->version() &&
                                  owner->is_complete() && has_topics(*owner) &&
                                  link.outbox.bytes() < options_.backlog_bytes_max;
        if (!must_confirm && !link.outbox.has_unsealed()) {
            continue;
        }
        if (!last_batch) {
            last_batch = batches_.close();
        }
        link.confirmed_version = must_confirm ? owner->version() : link.confirmed_version;
        link.outbox.seal(*last_batch, link.confirmed_version);
    }
}

void pubsub_service::send_packets(net::monotonic_time now, protocol_output& out) {
    for (auto& [id, link] : links_) {
        if (!link.outbox.has_sealed()) {
            continue;
        }
        std::size_t queued = queued_publications(link.peer);
        const net::nanoseconds pause = queued < publication_window ? sending_pause : blocked_pause;
        while (link.outbox.has_sealed() && queued < publication_window) {
            codec::frame piece = link.outbox.take_frame(frames_);
            queued += piece.bytes().size();
            out.send(id, std::move(piece));
        }
        if (link.outbox.has_sealed()) {
            next_tick_ = std::min(next_tick_, net::later(now, pause));
        }
    }
}

void pubsub_service::deliver_packets(net::monotonic_time now, protocol_output& out) {
    for (const shared_packet& each : own_.take_unsealed()) {
        deliver(*each, out);
    }
    for (auto& [origin, inbox] : inboxes_) {
        // The batches of a linked publisher are on their way. Those of another one can only come through other nodes.
        inbox.due =
            is_linked(origin) ? net::no_deadline : std::min(inbox.due, net::later(now, options_.wait_max));
        const std::uint64_t dropped_before = dropped_;
        while (!inbox.packets.empty()) {
            const received_packet& next = inbox.packets.front();
            const std::size_t rest = inbox.bytes - next.bytes.size() - packet_outbox::packet_overhead_bytes;
            const bool has_writes = batches_.has_joined(origin, next.after_batch);
            if (!has_writes && now < inbox.due && rest < options_.backlog_bytes_max) {
                // Any tick may follow the batch for which the packet waits.
                has_work_ = true;
                next_tick_ = std::min(next_tick_, inbox.due);
                break;
            }
            const received_packet packet = std::move(inbox.packets.front());
            inbox.packets.pop_front();
            inbox.bytes = rest;
            if (has_writes) {
                confirm(origin, packet.known_version);
                deliver(packet.bytes, out);
            } else {
                // No confirmation is lost, since each later packet repeats it.
                dropped_ += count_messages(packet.bytes);
            }
        }
        if (dropped_ != dropped_before) {
            out.log(net::log_level::warning, "messages_dropped",
                    fmt::format(
                        "messages of node {} were dropped, since its earlier writes have not arrived, and {}",
                        origin.node,
                        now < inbox.due ? "too many wait for them (pubsub_options::backlog_bytes_max)"
                                        : "its link has ended (pubsub_options::wait_max)"),
                    {{"peer", origin.node}, {"total", dropped_}});
        }
    }
    std::erase_if(inboxes_, [](const auto& each) { return each.second.packets.empty(); });
}

void pubsub_service::deliver(std::span<const std::byte> packet, protocol_output& out) {
    const topic_table::subscriber_list::error_handler log_failure = [&out](const std::exception_ptr& thrown) {
        out.log(net::log_level::error, "callback_failed",
                "a subscriber's callback failed: " + net::message_of(thrown));
    };
    try {
        for (crdt::byte_reader in(packet); in.remaining() > 0; ++delivered_) {
            const channel_message message{in.read_string(), in.read_string()};
            expect_message_part("a channel", name_bytes_max, message.channel.size());
            topics_->deliver(message, log_failure);
        }
    } catch (const std::system_error& e) {
        out.log(net::log_level::warning, "messages_dropped",
                fmt::format("a packet of published messages is malformed: {}", e.what()));
    }
}

void pubsub_service::confirm(const crdt::replica_id& peer, std::uint64_t version) noexcept {
    for (auto& [id, link] : links_) {
        if (link.peer.replica == peer && link.known_version != version) {
            link.known_version = version;
            link.is_late = false;
            confirmed_.set();
        }
    }
}

void pubsub_service::write_metrics(telemetry::metric_writer& out) const {
    std::size_t backlog = own_.bytes();
    for (const auto& [id, link] : links_) {
        backlog += link.outbox.bytes();
    }
    out.counter("phoenix_pubsub_published_total", "Messages that were published on this node.")
        .add(published_);
    out.counter("phoenix_pubsub_received_total", "Messages that arrived for subscribers on this node.")
        .add(delivered_);
    out.counter("phoenix_pubsub_dropped_total",
                "Messages that found a backlog full, or waited in vain for earlier writes.")
        .add(dropped_);
    out.gauge("phoenix_pubsub_backlog_bytes", "Size of the messages that wait to be sent.").add(backlog);
}

} // namespace phoenix::replication
