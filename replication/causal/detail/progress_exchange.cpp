#include <phoenix/replication/causal/detail/progress_exchange.hpp>

#include <phoenix/replication/causal/detail/abridged_vector.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <tuple>

namespace phoenix::replication::causal::detail {

namespace {

/// No reports are sent while this much waits in a link's control lane. Later reports replace the omitted ones.
constexpr std::size_t backlog_bytes_max = 64UL * 1024;

} // namespace

void progress_exchange::receive(net::monotonic_time now, link_id from, const codec::causal_report& message) {
    causal_link& link = shared_.links.at(from);
    const crdt::version_vector nothing;
    std::optional<crdt::version_vector> delivered =
        expand(message.delivered, link.report ? link.report->delivered : nothing);
    if (!delivered) {
        throw_error(errc::protocol_violation,
                    "expected a summary of entries in the previous report, found another");
    }
    progress report{from_wire(message.about), message.serial,        message.view,
                    message.is_open,          *std::move(delivered), from_wire(message.neighbours)};
    const bool is_direct = report.replica == link.peer;
    if (!is_direct && !link.report) {
        throw_error(errc::protocol_violation,
                    fmt::format("expected a first report about {}, found one about {}", to_string(link.peer),
                                to_string(report.replica)));
    }
    if (is_direct && link.report && !link.report->delivered.leq(report.delivered)) {
        throw_error(errc::protocol_violation,
                    "expected a report that contains all operations of the previous one, found fewer");
    }
    report.is_relayed = !is_direct;
    stability_.record(report);
    ++changes_;
    if (!is_direct) {
        return;
    }
    if (link.report && link.report->view != report.view) {
        // The peer has ignored reports about nodes that it did not list.
        links_[from].latest.clear();
    }
    if (report.is_open && !link.load_target) {
        link.load_target = report.delivered;
    }
    if (!link.report || report.neighbours.size() > link.report->neighbours.size()) {
        links_[from].relays_from = net::later(now, 2 * round_pause(shared_.links.size()));
    }
    link.report = std::move(report);
    ++link.reports;
}

void progress_exchange::mark_urgent(const crdt::version_vector& delivered) {
    for (const auto& [origin, number] : delivered) {
        if (origin == shared_.self || number <= own_.delivered.at(origin)) {
            continue;
        }
        for (const auto& [id, link] : shared_.links) {
            if (link.report && !std::ranges::binary_search(link.report->neighbours, origin.node)) {
                links_[id].is_urgent = true;
            }
        }
    }
}

void progress_exchange::update_own(const crdt::version_vector& delivered, bool is_open) {
    std::vector<node_id> neighbours;
    for (const auto& [id, link] : shared_.links) {
        if (link.report) {
            neighbours.push_back(link.peer.node);
        }
    }
    std::ranges::sort(neighbours);
    neighbours.erase(std::unique(neighbours.begin(), neighbours.end()), neighbours.end());
    const std::uint64_t view = stability_.view();
    if (std::tie(shared_.self, view, is_open, delivered, neighbours) !=
        std::tie(own_.replica, own_.view, own_.is_open, own_.delivered, own_.neighbours)) {
        mark_urgent(delivered);
        for (auto& [id, sent] : links_) {
            sent.is_urgent = sent.is_urgent || is_open != own_.is_open;
        }
        own_ = {shared_.self, own_.serial + 1, view, is_open, delivered, std::move(neighbours)};
        ++changes_;
    }
}

void progress_exchange::tick(net::monotonic_time now, const crdt::version_vector& delivered, bool is_open,
                             protocol_output& out) {
    update_own(delivered, is_open);
    const net::nanoseconds pause = round_pause(shared_.links.size());
    for (const auto& [id, link] : shared_.links) {
        sent_reports& sent = links_[id];
        // The first report announces that this node takes part. A peer that does not answer gets no further ones.
        const bool is_first = sent.changes == 0;
        if (!is_first && (!link.report || (sent.changes == changes_ && !sent.owes_relays))) {
            continue;
        }
        if (const auto due = sent.is_urgent ? sent.earliest : std::max(sent.earliest, sent.paused_until);
            now < due) {
            shared_.wake_at(due);
            continue;
        }
        sent.earliest = net::later(now, shared_.options.report_interval);
        if (!is_first && link.backlog && link.backlog() > backlog_bytes_max) {
            shared_.wake_at(sent.earliest);
            continue;
        }
        send_reports(now, id, link, out);
        sent.is_urgent = false;
        sent.paused_until = rounded_up(net::later(now, pause), pause / 8);
        sent.changes = changes_;
        sent.owes_relays = now < sent.relays_from;
        if (sent.owes_relays) {
            shared_.wake_at(sent.relays_from);
        }
    }
}

void progress_exchange::send_reports(net::monotonic_time now, link_id id, const causal_link& link,
                                     protocol_output& out) {
    sent_reports& sent = links_[id];
    const auto send = [&](const progress& report) {
        const std::pair version(report.replica, report.serial);
        if (auto& latest = sent.latest[report.replica.node]; latest != version) {
            out.send(id, codec::encode(codec::causal_report{
                             to_wire(report.replica), report.serial, report.view, report.is_open,
                             abridge(report.delivered, sent.delivered), to_wire(report.neighbours)}));
            latest = version;
        }
    };
    send(own_);
    sent.delivered = own_.delivered;
    if (!link.report || now < sent.relays_from) {
        return;
    }
    for (const auto& [node, member] : stability_.members()) {
        if (member.latest && node != link.peer.node &&
            !std::ranges::binary_search(link.report->neighbours, node)) {
            send(*member.latest);
        }
    }
}

} // namespace phoenix::replication::causal::detail
