#include "node/incarnation_keeper.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include "base/number_max.hpp"
#include "transport/protocol_host.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

namespace phoenix::replication::detail {

std::uint64_t wall_us(net::loop& of) noexcept {
    return static_cast<std::uint64_t>(
        std::chrono::duration_cast<std::chrono::microseconds>(of.wall_now().time_since_epoch()).count());
}

incarnation_keeper::incarnation_keeper(net::loop& loop, shard& ordinary, const member_list& list,
                                       clock_exchange& clocks, mesh& sessions, tick_agenda& work,
                                       std::function<void(bool)> on_fenced)
    : loop_(loop), shard_(ordinary), list_(list), clocks_(clocks), mesh_(sessions), work_(work),
      on_fenced_(std::move(on_fenced)) {}

void incarnation_keeper::hear_of(std::uint64_t highest) {
    if (highest <= self().incarnation || !shard_.guard().is_valid_incarnation(highest)) {
        return;
    }
    if (codec::is_guest(self().node)) {
        // Only a member chooses the incarnation of a guest, and has lent this id again.
        retire();
        return work_.set();
    }
    // Despite its lower incarnation, this process may have started after the other one, if its clock was behind.
    const bool is_latest = clocks_.corrected_start(loop_.now()).value_or(0) > highest;
    if ((shard_.progress().has_opened() && !is_latest) || shard_.is_fenced()) {
        identity_.hear_of(loop_.now(), highest);
        return work_.set();
    }
    overtake(highest);
}

void incarnation_keeper::check_reports() {
    ack_guard& guard = shard_.guard();
    if (const node_id peer = guard.take_disputer()) {
        identity_.dispute(loop_.now(), peer);
    }
    if (shard_.progress().has_opened() && clocks_.awaits_answer()) {
        // The answer may show that this process is the later one.
        return;
    }
    if (const std::uint64_t later = guard.fenced_by()) {
        hear_of(later);
    }
    // The member list may know of a short-lived incarnation that no report has mentioned.
    const auto& rows = list_.rows();
    const auto own = rows.find(self().node);
    if (own != rows.end() && own->second.incarnation > self().incarnation) {
        hear_of(own->second.incarnation);
    }
    // A true rival appears in both the member list and the reports.
    const bool is_listed = own != rows.end() && own->second.incarnation == guard.fenced_by();
    if (is_listed && guard.take_sign_of_life()) {
        identity_.see_rival(loop_.now());
        stop_writing(identity_.rival());
    }
}

net::monotonic_time incarnation_keeper::renewal_due() const noexcept {
    return !shard_.is_stopping() && !is_retired_ ? identity_.renewal_due() : net::no_deadline;
}

void incarnation_keeper::renew_if_due() {
    identity_.set_linked(loop_.now(), !shard_.delta().links().empty());
    if (renewal_due() > loop_.now()) {
        return;
    }
    if (codec::is_guest(self().node)) {
        retire();
        return work_.set();
    }
    const std::string why =
        identity_.rival() != 0
            ? fmt::format(
                  "peers have named incarnation {} of this node, but no such process shows signs of life",
                  identity_.rival())
            : "peers have reported batches that this process has not made: one of them "
              "is faulty, or this machine was reverted to a snapshot";
    renew_above(identity_.rival());
    if (shard_.is_fenced()) {
        set_fenced(false);
    }
    work_.set();
    loop_.log(net::log_level::warning, node_component, "new_incarnation",
              fmt::format("{}; the node continues in incarnation {}", why, self().incarnation),
              {{"node", self().node}, {"incarnation", self().incarnation}});
}

std::uint64_t incarnation_keeper::incarnation_above(std::uint64_t highest) {
    highest = std::max({highest, self().incarnation, incarnation_at(wall_us(loop_))});
    // A random offset makes sure that a second process with the same node id chooses a different incarnation. It is
    // small where the limit for incarnations leaves little room.
    const std::uint64_t spread_us = highest <= usual_incarnation_max ? 10'000'000 : 10'000;
    return highest + 1 + loop_.random() % spread_us;
}

void incarnation_keeper::overtake(std::uint64_t highest) {
    renew_above(highest);
    loop_.log(net::log_level::warning, node_component, "new_incarnation",
              fmt::format("node {} already ran in incarnation {}: the clock may have been set back; the node "
                          "continues in incarnation {}",
                          self().node, highest, self().incarnation),
              {{"node", self().node}, {"incarnation", self().incarnation}});
}

void incarnation_keeper::begin_incarnation(std::uint64_t incarnation) {
    PHOENIX_ASSERT(incarnation > self().incarnation, "incarnations only grow", incarnation,
                   self().incarnation);
    identity_.renewed(loop_.now());
    shard_.begin_incarnation(incarnation, [this] { mesh_.set_self(self()); });
}

void incarnation_keeper::set_fenced(bool is_fenced) {
    PHOENIX_ASSERT(is_fenced || !is_retired_, "a retired process never writes again", self().node);
    shard_.set_fenced(is_fenced);
    on_fenced_(is_fenced);
}

void incarnation_keeper::retire() {
    is_retired_ = true;
    set_fenced(true);
}

void incarnation_keeper::stop_writing(std::uint64_t later) {
    if (shard_.is_fenced()) {
        return;
    }
    set_fenced(true);
    loop_.log(
        net::log_level::error, node_component, "fenced",
        fmt::format(
            "another process runs as node {} in incarnation {}: this process accepts no writes while the "
            "other one runs, but its peers still get the earlier ones; give each process an id of its own",
            self().node, later),
        {{"node", self().node}, {"incarnation", later}});
}

} // namespace phoenix::replication::detail
