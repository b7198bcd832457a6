#include "services/causal/progress_exchange.hpp"

#include "services/causal/abridged_vector.hpp"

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
    has_news_ = true;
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
    if (!link.report || report.neighbours != link.report->neighbours) {
        links_without_.clear();
    }
    if (!link.report) {
        has_new_neighbours_ = true;
        schedule(from);
    }
    link.report = std::move(report);
    ++link.reports;
}

void progress_exchange::link_down(link_id link) noexcept {
    if (const auto gone = links_.extract(link)) {
        agenda_.erase({gone.mapped().due, link});
    }
    informed_.erase(link);
    links_without_.clear();
    has_new_neighbours_ = true;
}

void progress_exchange::schedule(link_id id) {
    sent_reports& sent = links_[id];
    agenda_.erase({sent.due, id});
    sent.due = sent.is_urgent ? sent.earliest : std::max(sent.earliest, sent.paused_until);
    agenda_.emplace(sent.due, id);
    informed_.erase(id);
}

void progress_exchange::hurry(link_id id) {
    if (!std::exchange(links_[id].is_urgent, true) && shared_.links.at(id).report) {
        schedule(id);
    }
}

const std::vector<link_id>& progress_exchange::links_without(node_id origin) {
    const auto [found, is_new] = links_without_.try_emplace(origin);
    if (is_new) {
        for (const auto& [id, link] : shared_.links) {
            if (link.report && !std::ranges::binary_search(link.report->neighbours, origin)) {
                found->second.push_back(id);
            }
        }
    }
    return found->second;
}

void progress_exchange::mark_urgent(const crdt::version_vector& delivered) {
    for (const auto& [origin, number] : delivered) {
        if (origin != shared_.self && number > own_.delivered.at(origin)) {
            for (const link_id id : links_without(origin.node)) {
                hurry(id);
            }
        }
    }
}

void progress_exchange::update_own(const crdt::version_vector& delivered, bool is_open) {
    const std::uint64_t view = stability_.view();
    bool has_changed = std::tie(shared_.self, view, is_open, delivered) !=
                       std::tie(own_.replica, own_.view, own_.is_open, own_.delivered);
    if (std::exchange(has_new_neighbours_, false)) {
        std::set<node_id> neighbours;
        for (const auto& [id, link] : shared_.links) {
            if (link.report) {
                neighbours.insert(link.peer.node);
            }
        }
        has_changed = has_changed || !std::ranges::equal(neighbours, own_.neighbours);
        own_.neighbours.assign(neighbours.begin(), neighbours.end());
    }
    if (is_open != own_.is_open) {
        for (const auto& [id, link] : shared_.links) {
            hurry(id);
        }
    }
    if (has_changed) {
        mark_urgent(delivered);
        own_ = {shared_.self, own_.serial + 1, view, is_open, delivered, std::move(own_.neighbours)};
        has_news_ = true;
    }
}

void progress_exchange::tick(net::monotonic_time now, const crdt::version_vector& delivered, bool is_open,
                             protocol_output& out) {
    update_own(delivered, is_open);
    while (has_news_ && !informed_.empty()) {
        schedule(*informed_.begin());
    }
    has_news_ = false;
    const net::nanoseconds pause = round_pause(shared_.links.size());
    while (!agenda_.empty() && agenda_.begin()->first <= now) {
        const link_id id = agenda_.begin()->second;
        const causal_link& link = shared_.links.at(id);
        sent_reports& sent = links_[id];
        const bool is_first = sent.earliest == net::monotonic_time();
        sent.earliest = net::later(now, report_interval);
        if (!is_first && link.backlog && link.backlog() > backlog_bytes_max) {
            schedule(id);
            continue;
        }
        send_reports(now, id, link, out);
        agenda_.erase(agenda_.begin());
        sent.is_urgent = false;
        sent.paused_until = rounded_up(net::later(now, pause), pause / 8);
        // The first report announces that this node takes part. A peer that does not answer gets no further ones.
        if (now < sent.relays_from) {
            schedule(id);
        } else if (link.report) {
            informed_.insert(id);
        }
    }
    if (!agenda_.empty()) {
        shared_.wake_at(agenda_.begin()->first);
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
