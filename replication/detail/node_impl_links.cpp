#include <phoenix/codec/messages.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/replication/core/error.hpp>
#include <phoenix/replication/core/identity.hpp>
#include <phoenix/replication/core/number_max.hpp>
#include <phoenix/replication/detail/node_impl.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <new>
#include <set>
#include <string>

namespace phoenix::replication::detail {

namespace {

[[nodiscard]] bool is_part(codec::frame_kind kind) noexcept {
    return kind == codec::frame_kind::batch_part || kind == codec::frame_kind::transfer_part ||
           kind == codec::frame_kind::transfer_objects;
}

} // namespace

void node_impl::received(session& from, const codec::received_frame& frame) {
    try {
        if (loop_.log_messages().enabled(net::log_level::trace)) {
            trace(from, frame);
        }
        protocols_.receive(loop_.now(), from, frame, held_back_.contains(protocol_host::link_of(from)));
        if (is_part(frame.kind()) && loop_.buggify("replication.breaks_between_parts")) {
            net::throw_error(net::make_error(ECONNRESET), "the simulation breaks the connection here");
        }
    } catch (...) {
        life_.link_down(protocol_host::link_of(from));
        protocols_.link_down(loop_.now(), from);
        work_.set();
        check_fenced();
        throw;
    }
    if (is_loading()) [[unlikely]] {
        record_loading_progress(from, frame.kind());
    }
    if (objects_.skipped_types().size() != skipped_types_) {
        log_skipped_types(from);
        publish_capabilities();
    }
    if (frame.kind() == codec::frame_kind::ack) {
        refused_by_ = refused_by_ == from.peer().replica.node ? node_id() : refused_by_;
    }
    work_.set();
    check_fenced();
}

void node_impl::log_skipped_types(const session& from) {
    const std::vector<std::uint64_t>& announced = others().members().rows().at(objects_.self().node).skipped;
    for (const std::uint64_t type : objects_.skipped_types()) {
        if (!std::ranges::binary_search(announced, type)) {
            const object_type* const known = types_.find(type);
            loop_.log(
                net::log_level::warning, node_component, "type_skipped",
                fmt::format("skipped data from node {}{}: give this node the types and limits of its peers",
                            to_string(from.peer().replica),
                            known != nullptr ? " of type " + quote_key(known->name()) +
                                                   ", which exceeds this node's limits or version"
                                             : " of the unknown type " + type_to_string(type)),
                {{"node", objects_.self().node}, {"peer", from.peer().replica.node}, {"type", type}});
        }
    }
}

void node_impl::ping_received(const session& from) noexcept {
    if (!from.peer().is_admin_client()) {
        detector_.heartbeat_received(loop_.now(), from.peer().replica);
    }
}

void node_impl::ping_sent(const session& to) noexcept {
    if (!to.peer().is_admin_client()) {
        detector_.heartbeat_sent(loop_.now(), to.peer().replica);
    }
}

bool node_impl::expects_peers() const {
    // An address may have been meant for a peer even if it leads back to this node: the network can misdirect a
    // connection that leaves the machine, and DNS can give this node's address for the names of others.
    std::set<std::string> host_names;
    for (const target_status& each : mesh_.targets()) {
        if (!each.is_local && !each.is_spare) {
            return true;
        }
        if (!net::endpoint::try_parse(each.name)) {
            host_names.insert(each.name);
        }
    }
    return host_names.size() > 1;
}

std::size_t node_impl::named_nodes() const {
    std::set<node_id> known;
    std::size_t unknown = 0;
    for (const target_status& each : mesh_.targets()) {
        if (each.is_self || each.is_spare) {
            continue;
        }
        if (each.node != 0) {
            known.insert(each.node);
        } else {
            ++unknown;
        }
    }
    return known.size() + unknown;
}

void node_impl::check_fenced() {
    ack_guard& guard = delta_.acks().guard();
    if (const node_id peer = guard.take_disputer()) {
        identity_.dispute(loop_.now(), peer);
    }
    if (delta_.acks().has_opened() && clocks_.awaits_answer()) {
        // The answer may show that this process is the later one.
        return;
    }
    if (const std::uint64_t later = guard.fenced_by()) {
        fenced(later);
    }
    // The member list may know of a short-lived incarnation that no report has mentioned.
    const auto& rows = others().members().rows();
    const auto own = rows.find(objects_.self().node);
    if (own != rows.end() && own->second.incarnation > objects_.self().incarnation) {
        fenced(own->second.incarnation);
    }
    // A true rival appears in both the member list and the reports.
    const bool is_listed = own != rows.end() && own->second.incarnation == guard.fenced_by();
    if (is_listed && guard.take_sign_of_life()) {
        identity_.see_rival(loop_.now());
        stop_writing(identity_.rival());
    }
}

void node_impl::trace(const session& from, const codec::received_frame& frame) {
    const std::string sender = fmt::format(" from node {}", from.peer().replica.node);
    if (frame.kind() == codec::frame_kind::batch) {
        const codec::batch_head head =
            codec::batch_view::read(frame.payload(), delta_.options().frames).head();
        loop_.log(net::log_level::trace, node_component, "batch_received",
                  fmt::format("batch {}:{}..{}{}", to_string(from_wire(head.origin)), head.first, head.last,
                              sender));
    } else if (frame.kind() != codec::frame_kind::batch_ack && frame.kind() != codec::frame_kind::ack) {
        loop_.log(net::log_level::trace, node_component, "frame_received",
                  std::string(codec::to_string(frame.kind())) + sender);
    }
}

std::uint64_t node_impl::highest_incarnation(node_id node) const {
    std::uint64_t highest = 0;
    if (const known_peer* const known = delta_.acks().peers().find(node)) {
        highest = known->replica.incarnation;
    }
    // A process that has written nothing leaves only its row in the member list on disk. Peers that receive this row
    // would ignore the barrier answers of a lower incarnation.
    const auto& rows = delta_.acks().members().rows();
    if (const auto row = rows.find(node); node == objects_.self().node && row != rows.end() &&
                                          row->second.incarnation > objects_.self().incarnation) {
        highest = std::max(highest, row->second.incarnation);
    }
    // Even if an incarnation never had a link to this node, its batches may have arrived through other nodes.
    for (const auto& [origin, number] : delta_.joined()) {
        if (origin.node == node) {
            highest = std::max(highest, origin.incarnation);
        }
    }
    return highest;
}

void node_impl::session_up(session& added) {
    if (added.peer().is_admin_client()) {
        protocols_.link_up(loop_.now(), added);
        return;
    }
    const bool waits = source_ != nullptr && (added.peer().features & codec::feature::raft_member_list) != 0;
    protocols_.link_up(loop_.now(), added, waits);
    try {
        if (waits) {
            held_back_.insert(protocol_host::link_of(added));
            return work_.set();
        }
        life_.link_up(added.peer().replica.node);
        detector_.link_up(loop_.now(), added.peer().replica);
    } catch (...) {
        protocols_.link_down(loop_.now(), added);
        throw;
    }
    record_peer(added.peer().replica, true, {});
    work_.set();
}

void node_impl::session_down(session& gone, const std::string& why) noexcept {
    if (held_back_.erase(protocol_host::link_of(gone)) == 0 && !gone.peer().is_admin_client()) {
        record_peer(gone.peer().replica, false, why);
        detector_.link_down(loop_.now(), gone.peer().replica);
    }
    const bool may_have_list = (gone.peer().features & codec::feature::raft_member_list) != 0;
    if (const node_id node = gone.peer().replica.node;
        source_ == nullptr && may_have_list &&
        mesh_.history_of(node).last_reason == close_reason::not_member) {
        refused_by_ = node;
    }
    life_.link_down(protocol_host::link_of(gone));
    protocols_.link_down(loop_.now(), gone);
    work_.set();
}

void node_impl::record_peer(const crdt::replica_id& peer, bool is_up, const std::string& reason) noexcept {
    try {
        subscribers_.peers().add({peer, is_up, reason});
    } catch (const std::bad_alloc&) {
        loop_.log(net::log_level::error, node_component, "out_of_memory",
                  "out of memory: subscribers were not told that a peer joined or left");
    }
}

std::uint64_t node_impl::kept_time() const {
    return delta_.acks().has_opened() ? cluster_time() : 0;
}

void node_impl::fenced(std::uint64_t highest) {
    if (highest <= objects_.self().incarnation || !delta_.acks().guard().is_valid_incarnation(highest)) {
        return;
    }
    // Despite its lower incarnation, this process may have started after the other one, if its clock was behind.
    const bool is_latest = clocks_.corrected_start(loop_.now()).value_or(0) > highest;
    if ((delta_.acks().has_opened() && !is_latest) || is_fenced_) {
        identity_.hear_of(loop_.now(), highest);
        return work_.set();
    }
    overtake(highest);
}

net::monotonic_time node_impl::renewal_due() const noexcept {
    return life_.phase() != codec::node_phase::stopping ? identity_.renewal_due() : net::no_deadline;
}

void node_impl::renew_if_due() {
    identity_.set_linked(loop_.now(), !delta_.links().empty());
    if (renewal_due() > loop_.now()) {
        return;
    }
    const std::string why =
        identity_.rival() != 0
            ? fmt::format(
                  "peers have named incarnation {} of this node, but no such process shows signs of life",
                  identity_.rival())
            : "peers have reported batches that this process has not made: one of them "
              "is faulty, or this machine was reverted to a snapshot";
    begin_incarnation(incarnation_above(identity_.rival()));
    if (std::exchange(is_fenced_, false)) {
        quorum_.set_fenced(false);
        presence_->set_fenced(false);
        if (refuses_writes_) {
            objects_.freeze(errc::stopping);
        } else {
            objects_.thaw();
        }
    }
    work_.set();
    loop_.log(net::log_level::warning, node_component, "new_incarnation",
              fmt::format("{}; the node continues in incarnation {}", why, objects_.self().incarnation),
              {{"node", objects_.self().node}, {"incarnation", objects_.self().incarnation}});
}

std::uint64_t node_impl::incarnation_above(std::uint64_t highest) {
    highest = std::max({highest, objects_.self().incarnation, incarnation_at(wall_us(loop_))});
    // A random offset makes sure that a second process with the same node id chooses a different incarnation. It is
    // small where the limit for incarnations leaves little room.
    const std::uint64_t spread_us = highest <= usual_incarnation_max ? 10'000'000 : 10'000;
    return highest + 1 + loop_.random() % spread_us;
}

void node_impl::overtake(std::uint64_t highest) {
    begin_incarnation(incarnation_above(highest));
    loop_.log(net::log_level::warning, node_component, "new_incarnation",
              fmt::format("node {} already ran in incarnation {}: the clock may have been set back; the node "
                          "continues in incarnation {}",
                          objects_.self().node, highest, objects_.self().incarnation),
              {{"node", objects_.self().node}, {"incarnation", objects_.self().incarnation}});
}

void node_impl::begin_incarnation(std::uint64_t incarnation) {
    static_cast<void>(writes_.mark());
    delta_.begin_incarnation(loop_.now(), incarnation);
    identity_.renewed(loop_.now());
    publish_capabilities();
    mesh_.set_self(objects_.self());
    if (disk_) {
        disk_->update_owner();
    }
    gc_.reset();
}

void node_impl::stop_writing(std::uint64_t later) {
    if (is_fenced_) {
        return;
    }
    is_fenced_ = true;
    quorum_.set_fenced(true);
    presence_->set_fenced(true);
    objects_.freeze(errc::fenced);
    loop_.log(
        net::log_level::error, node_component, "overtaken",
        fmt::format(
            "another process runs as node {} in incarnation {}: this process accepts no writes while the "
            "other one runs, but its peers still get the earlier ones; give each process an id of its own",
            objects_.self().node, later),
        {{"node", objects_.self().node}, {"incarnation", later}});
}

} // namespace phoenix::replication::detail
