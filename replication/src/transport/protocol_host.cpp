#include "transport/protocol_host.hpp"

#include <phoenix/replication/error.hpp>

#include "base/number_max.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <exception>
#include <utility>
#include <variant>

namespace phoenix::replication::detail {

namespace {

/// Frame kinds below this value are handled by the session, not by protocols.
constexpr auto first_kind = static_cast<std::uint8_t>(codec::frame_kind::ack);

/// Kinds at or above this value are for protocols that are not part of Phoenix.
constexpr std::uint8_t first_own_kind = 192;

constexpr net::nanoseconds retry_pause = std::chrono::seconds(1);

[[nodiscard]] bool is_acknowledgement(codec::frame_kind kind) noexcept {
    using enum codec::frame_kind;
    return kind == ack || kind == batch_ack || kind == transfer_ack;
}

[[nodiscard]] link_peer describe_peer(session& with) {
    const session_peer& peer = with.peer();
    return {peer.replica,
            peer.window_bytes,
            peer.features,
            peer.capabilities,
            [&with] { return with.queued_control_bytes(); },
            [&with] { return with.round_trip(); },
            [&with](codec::frame_kind kind) { return with.queued_bulk_bytes(kind); },
            peer.formats,
            peer.replica.node == codec::client_node ? peer.secret_digest : std::nullopt};
}

} // namespace

protocol_host::~protocol_host() {
    for (const hosted& each : protocols_) {
        each.self->set_host({});
        if (each.builtin != nullptr) {
            each.builtin->detach();
        }
    }
}

void protocol_host::add(protocol& added) {
    for (const codec::frame_kind kind : added.kinds()) {
        const auto number = static_cast<std::uint8_t>(kind);
        const bool is_known = number >= first_own_kind || !codec::to_string(kind).empty();
        if (number < first_kind || !is_known || by_kind_[number] != nullptr) {
            throw_error(
                errc::invalid_options,
                fmt::format("adding a protocol: expected unused frame kinds of 192 or above, found {}",
                            number));
        }
    }
    const news source = news_of(added);
    const news interests = source == news::raft      ? news::raft
                           : source == news::batches ? shard_news
                                                     : news::progress;
    protocols_.push_back({&added, dynamic_cast<builtin_protocol*>(&added), source, interests});
    hosted& entry = protocols_.back();
    if (entry.builtin != nullptr) {
        builtins_.push_back(entry.builtin);
    }
    for (const codec::frame_kind kind : added.kinds()) {
        by_kind_[static_cast<std::uint8_t>(kind)] = &entry;
    }
    for (const auto& [id, link] : links_) {
        set_windows(*link.to);
        if (const link_peer peer = describe_peer(*link.to); entry.gets_link(peer)) {
            added.link_up(loop_.now(), id, peer);
        }
    }
}

news protocol_host::news_of(const protocol& source) noexcept {
    if (std::ranges::contains(source.kinds(), codec::frame_kind::batch)) {
        return news::batches;
    }
    return std::ranges::contains(source.kinds(), codec::frame_kind::raft_steps) ? news::raft : news::all;
}

void protocol_host::update_windows() noexcept {
    for (const auto& [id, link] : links_) {
        set_windows(*link.to);
    }
}

void protocol_host::set_windows(session& of) const noexcept {
    std::uint64_t control = 0;
    std::uint64_t bulk = 0;
    for (const hosted& each : protocols_) {
        control += capped(each.self->control_window());
        bulk += capped(each.self->bulk_window());
    }
    of.set_windows(control, bulk);
}

void protocol_host::link_up(net::monotonic_time now, session& added) {
    const link_id link = link_of(added);
    const link_peer peer = describe_peer(added);
    set_windows(added);
    try {
        for (const hosted& each : protocols_) {
            if (each.gets_link(peer)) {
                each.self->link_up(now, link, peer);
            }
        }
        links_.emplace(link, hosted_link{&added});
    } catch (...) {
        for (const hosted& each : protocols_) {
            each.self->link_down(now, link);
        }
        throw;
    }
}

void protocol_host::link_down(net::monotonic_time now, const session& gone) noexcept {
    const link_id link = link_of(gone);
    if (const auto found = links_.find(link); found != links_.end()) {
        std::erase(written_, &found->second);
        links_.erase(found);
        for (const hosted& each : protocols_) {
            each.self->link_down(now, link);
        }
    }
}

void protocol_host::receive(net::monotonic_time now, const session& from,
                            const codec::received_frame& frame) {
    const hosted* const owner = by_kind_[static_cast<std::uint8_t>(frame.kind())];
    if (owner != nullptr && from.peer().is_admin_client() && !owner->serves_admin_clients()) {
        throw_error(errc::protocol_violation,
                    fmt::format("expected only requests from an admin client, found a frame of kind {}",
                                static_cast<int>(frame.kind())));
    }
    if (owner != nullptr) {
        received_by_kind_[static_cast<std::uint8_t>(frame.kind())].add(
            {1, codec::frame_bytes(frame.payload().size())});
        owner->self->receive(now, link_of(from), frame);
    } else if (!codec::is_optional(frame.kind())) {
        throw_error(errc::protocol_violation,
                    fmt::format("expected a frame of a protocol that this node has, found kind {}",
                                static_cast<int>(frame.kind())));
    }
}

void protocol_host::record_failure(net::monotonic_time now, hosted& owner, const std::exception& failure) {
    owner.retry = net::later(now, retry_pause);
    ++owner.failures;
    loop_.log(net::log_level::error, node_component, "protocol_failed",
              std::string("a protocol failed, and is called again within a second: ") + failure.what(),
              {{"node", node_}, {"reason", failure.what()}});
}

inline bool protocol_host::tick(hosted& owner, net::monotonic_time now, const closer& close) {
    owner.retry = net::no_deadline;
    try {
        owner.self->tick(now, out_);
    } catch (const std::exception& e) {
        record_failure(now, owner, e);
    }
    return !out_.empty() && send_output(now, owner, close);
}

bool protocol_host::tick(net::monotonic_time now, const closer& close, news found) {
    bool has_sent = false;
    for (hosted& each : protocols_) {
        if (includes(found, each.interests)) {
            has_sent = tick(each, now, close) || has_sent;
        }
    }
    return has_sent;
}

bool protocol_host::send_output(net::monotonic_time now, hosted& owner, const closer& close) {
    const bool has_sent = std::ranges::any_of(out_.frames, [](const protocol_output::outgoing& sent) {
        return !is_acknowledgement(sent.frame.kind());
    });
    if (preamble_ && &owner != &protocols_.front()) {
        send_preambles(now);
    }
    flush(close, owner.sent);
    out_.clear();
    return has_sent;
}

void protocol_host::send_preambles(net::monotonic_time now) {
    protocol_output withheld;
    try {
        for (const protocol_output::outgoing& each : out_.frames) {
            preamble_(each.link, withheld);
        }
    } catch (const std::exception& e) {
        record_failure(now, protocols_.front(), e);
    }
    send(withheld, protocols_.front().sent);
}

void protocol_host::send(protocol_output& out, traffic& sent) {
    for (protocol_output::outgoing& each : out.frames) {
        const auto found = links_.find(each.link);
        if (found == links_.end()) {
            continue;
        }
        hosted_link& link = found->second;
        session* const to = link.to;
        const std::uint32_t bytes = each.frame.header().length;
        const std::uint32_t bytes_max = to->peer().frames.frame_bytes_max;
        if (bytes > bytes_max) {
            // The peer would close the session on receiving this frame, and that would affect all protocols.
            loop_.log(
                net::log_level::error, node_component, "frame_too_large",
                fmt::format("a frame of kind {} is not sent: node {} accepts at most {} bytes, found {}",
                            static_cast<int>(each.frame.kind()), to->peer().replica.node, bytes_max, bytes),
                {{"node", node_}, {"peer", to->peer().replica.node}, {"bytes", std::uint64_t{bytes}}});
            continue;
        }
        sent.add({1, each.frame.bytes().size()});
        to->send(std::move(each.frame));
        if (!link.is_written) {
            written_.push_back(&link);
            link.is_written = true;
        }
    }
}

void protocol_host::flush(const closer& close, traffic& sent) {
    send(out_, sent);
    for (const protocol_output::log_record& each : out_.records) {
        log(each);
    }
    for (const protocol_output::failed_link& each : out_.failed) {
        if (session* const broken = find(each.link)) {
            close(*broken, each);
        }
    }
}

void protocol_host::log(const protocol_output::log_record& record) {
    if (!loop_.log_messages().enabled(record.level)) {
        return;
    }
    std::vector<net::log_field> fields{{"node", node_}};
    for (const protocol_output::log_field& each : record.fields) {
        std::visit([&](const auto& value) { fields.push_back({each.name, value}); }, each.value);
    }
    loop_.log(record.level, node_component, record.key, record.text, fields);
}

net::monotonic_time protocol_host::next_tick(news found) noexcept {
    net::monotonic_time next = net::no_deadline;
    for (hosted& each : protocols_) {
        if (includes(found, each.interests)) {
            each.due = each.retry != net::no_deadline ? each.retry : each.self->next_tick();
        }
        next = std::min(next, each.due);
    }
    return next;
}

news protocol_host::expired_timers(net::monotonic_time now) const noexcept {
    news found = news::none;
    for (const hosted& each : protocols_) {
        found |= each.due <= now ? each.source : news::none;
    }
    return found;
}

bool protocol_host::delays_stop() const noexcept {
    return std::ranges::any_of(protocols_, [](const hosted& each) { return each.self->delays_stop(); });
}

bool protocol_host::is_throttled() const noexcept {
    return std::ranges::any_of(builtins_, [](const builtin_protocol* each) { return each->is_throttled(); });
}

void protocol_host::for_each_copy(const std::function<void(shard&)>& visit) const {
    for (const builtin_protocol* const each : builtins_) {
        each->for_each_copy(visit);
    }
}

void protocol_host::add_full_syncs(node_id peer,
                                   std::vector<net::task<result<transfer_status>>>& syncs) const {
    for (const builtin_protocol* const each : builtins_) {
        each->add_full_syncs(peer, syncs);
    }
}

void protocol_host::add_status(node_status& status) const {
    for (const builtin_protocol* const each : builtins_) {
        each->add_status(status);
    }
}

void protocol_host::add_inventory(const inventory_query& query, inventory& found) const {
    for (const builtin_protocol* const each : builtins_) {
        each->add_inventory(query, found);
    }
}

void protocol_host::set_leaving(leaving_step step) {
    for (builtin_protocol* const each : builtins_) {
        each->set_leaving(step);
    }
}

std::string protocol_host::leaving_obstacle() const {
    for (const builtin_protocol* const each : builtins_) {
        if (std::string found = each->leaving_obstacle(); !found.empty()) {
            return found;
        }
    }
    return {};
}

bool protocol_host::has_unsent() const noexcept {
    while (!written_.empty() && !written_.back()->to->has_unsent()) {
        written_.back()->is_written = false;
        written_.pop_back();
    }
    return !written_.empty();
}

void protocol_host::write_metrics(telemetry::metric_writer& out) const {
    struct totals {
        traffic sent;
        traffic received;
        std::uint64_t failures = 0;
    };

    std::map<std::string_view, totals> by_name;
    for (const hosted& each : protocols_) {
        totals& sum = by_name[each.self->name()];
        sum.sent.add(each.sent);
        sum.failures += each.failures;
        for (const codec::frame_kind kind : each.self->kinds()) {
            sum.received.add(received_by_kind_[static_cast<std::uint8_t>(kind)]);
        }
    }
    auto frames = out.counter("phoenix_protocol_frames_total", "Frames of a protocol, on all links.");
    auto bytes = out.counter("phoenix_protocol_bytes_total", "Size of these frames, without compression.");
    auto failures =
        out.counter("phoenix_protocol_failures_total", "Exceptions that a protocol's tick() threw.");
    for (const auto& [name, sum] : by_name) {
        const telemetry::label named{"protocol", std::string(name)};
        frames.add({{"direction", "out"}, named}, sum.sent.frames);
        frames.add({{"direction", "in"}, named}, sum.received.frames);
        bytes.add({{"direction", "out"}, named}, sum.sent.bytes);
        bytes.add({{"direction", "in"}, named}, sum.received.bytes);
        failures.add({named}, sum.failures);
    }
}

session* protocol_host::find(link_id link) const noexcept {
    const auto found = links_.find(link);
    return found != links_.end() ? found->second.to : nullptr;
}

} // namespace phoenix::replication::detail
