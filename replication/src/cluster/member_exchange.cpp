#include "cluster/member_exchange.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/error.hpp>

#include "base/format_rules.hpp"
#include "base/number_max.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <numeric>
#include <utility>
#include <vector>

namespace phoenix::replication {

namespace {

/// Maximum size of a frame with several rows, in words of eight bytes.
constexpr std::size_t page_words = 96;
/// One row raises each of a node's counters by about this much at most, so that no mistake can exhaust them.
constexpr std::uint64_t listing_step_max = 1U << 16U;

[[nodiscard]] std::size_t size_of(const codec::member& row) noexcept {
    return 16 + row.types.size() + row.skipped.size() + row.marks.size() + row.address.size() / 8;
}

/// Returns the size of the union of two ascending lists.
[[nodiscard]] std::size_t joined_size(const std::vector<std::uint64_t>& a,
                                      const std::vector<std::uint64_t>& b) {
    return a.size() + static_cast<std::size_t>(std::ranges::count_if(
                          b, [&](std::uint64_t each) { return !std::ranges::binary_search(a, each); }));
}

} // namespace

member_exchange::member_exchange(member_list& members, const codec::limits& frames, std::size_t nodes_max,
                                 std::function<void()> changed)
    : members_(members), frames_(frames), nodes_max_(nodes_max), changed_(std::move(changed)) {}

std::span<const codec::frame_kind> member_exchange::kinds() const noexcept {
    static constexpr codec::frame_kind all[] = {codec::frame_kind::members};
    return all;
}

bool member_exchange::remove_member(node_id node, bool is_reported) {
    const bool is_linked =
        std::ranges::any_of(links_, [&](const auto& each) { return each.second.node == node; });
    if (!is_linked && is_reported && !members_.rows().contains(node)) {
        members_.merge({.node = node});
    }
    if (is_linked || !members_.remove_member(node)) {
        return false;
    }
    changed_();
    request_tick();
    return true;
}

void member_exchange::check_rows(std::span<const codec::member> rows) const {
    std::size_t nodes = members_.rows().size();
    for (const codec::member& each : rows) {
        if (each.incarnation > number_max || each.listing > number_max) {
            throw_error(errc::protocol_violation,
                        fmt::format("adding node {} to the members: expected numbers of at most {}, found "
                                    "incarnation {} and listing {}",
                                    each.node, number_max, each.incarnation, each.listing));
        }
        const auto known = members_.rows().find(node_id(each.node));
        nodes += known == members_.rows().end() ? 1 : 0;
        if (known != members_.rows().end() && known->second.incarnation == each.incarnation &&
            std::max({joined_size(known->second.types, each.types),
                      joined_size(known->second.skipped, each.skipped),
                      joined_size(known->second.marks, each.marks)}) > frames_.types_max) {
            throw_error(errc::limit_exceeded,
                        fmt::format("adding types of node {}: expected at most {} (frames.types_max)",
                                    each.node, frames_.types_max));
        }
    }
    if (nodes > members_.rows().size() && nodes > nodes_max_ + 1) {
        throw_error(
            errc::limit_exceeded,
            fmt::format("adding nodes to the members: expected at most {} others (nodes_max), found {}",
                        nodes_max_, nodes - 1));
    }
}

void member_exchange::apply(std::span<const codec::member> rows) {
    const std::uint64_t before = members_.changes().count();
    for (const codec::member& each : rows) {
        members_.merge(each);
    }
    // A row may have removed a node that is linked to this one. That is undone, unless the node is banned.
    for (const auto& [id, link] : links_) {
        members_.restore(link.node);
    }
    if (members_.changes().count() != before) {
        changed_();
        request_tick();
    }
    check();
}

void member_exchange::link_up(net::monotonic_time /*now*/, link_id link, const link_peer& peer) {
    if (check_incarnation_) {
        check_incarnation_(peer.replica, peer.replica);
    }
    check_rows({&peer.capabilities, 1});
    links_[link] = {peer.replica.node, 0, peer.replica.incarnation};
    new_links_.insert(link);
    merge(peer.capabilities);
}

void member_exchange::link_down(net::monotonic_time /*now*/, link_id link) noexcept {
    links_.erase(link);
    new_links_.erase(link);
}

void member_exchange::receive(net::monotonic_time /*now*/, link_id link, const codec::received_frame& frame) {
    auto message = codec::decode<codec::members>(frame.payload(), frames_);
    // In a full mesh, each row arrives from every peer.
    std::erase_if(message.rows, [this](const codec::member& row) {
        const auto known = members_.rows().find(node_id(row.node));
        return known != members_.rows().end() && known->second == row;
    });
    check_rows(message.rows);
    link_state& from = links_.at(link);
    for (codec::member& each : message.rows) {
        if (check_incarnation_) {
            check_incarnation_(
                {from.node, from.incarnation},
                {node_id(each.node), std::max({each.incarnation, each.first_incarnation, each.ban})});
        }
        discount(from, each);
    }
    if (from.changes_sent == 0) {
        new_links_.insert(link);
    }
    if (!message.rows.empty()) {
        apply(message.rows);
    }
    if (!message.formats.empty()) {
        members_.formats().merge(message.formats, fmt::format("node {}", from.node));
    }
}

void member_exchange::discount(link_state& from, codec::member& row) const {
    const auto known = members_.rows().find(node_id(row.node));
    const std::uint64_t listing = known != members_.rows().end() ? known->second.listing : 0;
    if (row.listing > listing + listing_step_max) {
        row.listing = listing / 2 * 2 + listing_step_max + row.listing % 2;
    } else if (row.listing >= listing_step_max && row.listing < listing) {
        // The peer has limited its step, and needs the row again.
        from.changes_sent = 0;
    }
    const std::uint64_t step = known != members_.rows().end() ? known->second.standing.step : 0;
    if (row.standing.step > step + listing_step_max) {
        row.standing.step = step / 4 * 4 + listing_step_max + row.standing.step % 4;
    }
    if ((row.is_banned() && !row.is_removed()) || !members_.is_cluster()) {
        // A ban cannot be undone, so one wrong number must not cause it. The list of a placed shard has none.
        row.ban = 0;
    }
    if (row.zone.incarnation > row.incarnation) {
        // The node itself could never correct this claim.
        row.zone = {};
    }
    const auto is_described = [&](const auto& each) {
        return each.second.node == row.node && each.second.incarnation == row.incarnation;
    };
    if (known != members_.rows().end() && known->second.incarnation == row.incarnation &&
        (row.node == members_.self() || std::ranges::any_of(links_, is_described))) {
        // The process has announced its types itself.
        row.types.clear();
        if (row.node != from.node) {
            row.skipped.clear();
            row.marks.clear();
            row.address.clear();
        }
    }
}

void member_exchange::restore(const codec::member& row) {
    // The clock may be wrong at a start, so the limit for incarnations is the highest of any time.
    if (row.incarnation > incarnation_max_at(number_max) || row.listing > number_max / 2) {
        throw_error(errc::protocol_violation,
                    fmt::format("expected numbers that a node can reach, found incarnation {} and listing {}",
                                row.incarnation, row.listing));
    }
    merge(row);
}

void member_exchange::tick(net::monotonic_time now, protocol_output& out) {
    is_collecting_ = changes_sent_ != members_.changes().count();
    if (formats_sent_ != members_.formats().changes() ||
        (is_collecting_ && rounds_.try_begin(now, links_.size()))) {
        for (auto& [id, link] : links_) {
            serve(id, link, out);
        }
        changes_sent_ = members_.changes().count();
        formats_sent_ = members_.formats().changes();
        is_collecting_ = false;
    }
    for (const link_id id : new_links_) {
        serve(id, links_.at(id), out);
    }
    new_links_.clear();
}

void member_exchange::send_withheld(link_id link, protocol_output& out) {
    // A new link waits for tick(), since the frame that admits its peer must come first.
    if (is_collecting_ && !new_links_.contains(link)) {
        if (const auto found = links_.find(link); found != links_.end()) {
            serve(link, found->second, out);
        }
    }
}

void member_exchange::serve(link_id link, link_state& to, protocol_output& out) {
    if (to.changes_sent != members_.changes().count()) {
        send_changes(link, to, out);
    }
    if (members_.is_cluster() && to.formats_sent != members_.formats().changes()) {
        send_formats(link, to, out);
    }
}

std::uint64_t member_exchange::control_window() const noexcept {
    // Twice the bytes of the rows, to allow for tables and frame headers.
    return std::accumulate(
        members_.rows().begin(), members_.rows().end(), std::uint64_t{0},
        [](std::uint64_t sum, const auto& each) { return sum + 16 * size_of(each.second); });
}

void member_exchange::send_changes(link_id link, link_state& to, protocol_output& out) {
    codec::members page;
    std::size_t used = 0;
    const auto flush = [&] {
        out.send(link, codec::encode(page, frames_));
        page.rows.clear();
        used = 0;
    };
    const auto add = [&](const codec::member& row) {
        if (used > 0 && used + size_of(row) > page_words) {
            flush();
        }
        used += size_of(row);
        page.rows.push_back(row);
    };
    const auto add_changed = [&](node_id node) {
        add(members_.rows().at(node));
    };
    if (!members_.changes().visit_since(to.changes_sent, add_changed)) {
        for (const auto& [node, row] : members_.rows()) {
            add(row);
        }
    }
    if (!page.rows.empty()) {
        flush();
    }
    to.changes_sent = members_.changes().count();
}

void member_exchange::send_formats(link_id link, link_state& to, protocol_output& out) {
    const format_catalog& formats = members_.formats();
    const std::size_t bytes_max = frames_.frame_bytes_max / 2;
    codec::members page;
    std::size_t used = 0;
    for (codec::data_format& each : formats.rows()) {
        if (!formats.declared().contains(each.name)) {
            continue;
        }
        if (wire_bytes_of({&each, 1}) > bytes_max) {
            each.shape.clear();
        }
        const std::size_t bytes = wire_bytes_of({&each, 1});
        if (used > 0 && used + bytes > bytes_max) {
            out.send(link, codec::encode(std::exchange(page, {}), frames_));
            used = 0;
        }
        used += bytes;
        page.formats.push_back(std::move(each));
    }
    if (used > 0) {
        out.send(link, codec::encode(page, frames_));
    }
    to.formats_sent = formats.changes();
}

void member_exchange::check() const noexcept {
    for (const auto& [id, link] : links_) {
        const auto row = members_.rows().find(link.node);
        PHOENIX_ASSERT(row == members_.rows().end() || !row->second.is_removed() || row->second.is_banned(),
                       "a linked node is known, unless its link is about to be closed", link.node);
    }
}

} // namespace phoenix::replication
