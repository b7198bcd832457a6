#include "node/guest_registry.hpp"

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>

#include "base/number_max.hpp"
#include "node/guest_methods.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <limits>
#include <optional>
#include <tuple>
#include <utility>

namespace phoenix::replication::detail {

namespace {

/// The time that the members have for answering each question about guests.
constexpr net::nanoseconds guest_answer_max = std::chrono::seconds(2);

} // namespace

guest_registry::guest_registry(const context& node, net::nanoseconds absence_max)
    : loop_(node.loop), shard_(node.ordinary), members_(node.members), list_(node.members.list()),
      mesh_(node.sessions), calls_(node.calls), absence_max_(absence_max) {
    serving_.push_back(
        calls_.serve<codec::rpc_value>(lend_method, [this](const rpc_call& call, const codec::rpc_value&) {
            calls_.spawn(call, answer_applicant(call));
        }));
    serving_.push_back(calls_.serve<codec::rpc_value>(
        return_method, [this](const rpc_call& call, const codec::rpc_value& body) {
            if (const crdt::replica_id guest{call.caller, crdt::decode<std::uint64_t>(body.value)};
                list_.has_guest(guest)) {
                ban(guest);
            }
            calls_.reply(call.id, codec::rpc_value());
        }));
    serving_.push_back(calls_.serve<codec::rpc_value>(
        missing_method, [this](const rpc_call& call, const codec::rpc_value& body) {
            auto guests = crdt::decode<processes>(body.value);
            observe();
            std::erase_if(guests, [this](const crdt::replica_id& each) { return !has_seen_lately(each); });
            calls_.reply(call.id, codec::rpc_value{crdt::encode(guests)});
        }));
}

void guest_registry::expel(const crdt::replica_id& guest, std::string_view reason) {
    if (list_.has_guest(guest) && !codec::is_guest(list_.self())) {
        ban(guest);
        loop_.log(net::log_level::info, node_component, "guest_removed",
                  fmt::format("removed the guest {}: {}", to_string(guest), reason),
                  {{"node", list_.self()}, {"peer", guest.node}});
    }
}

// --- Loans.

net::task<> guest_registry::answer_applicant(rpc_call call) {
    // A request is passed on only once, since two members may disagree about the lender.
    const node_id lender = call.caller == codec::applicant_node ? find_lender() : list_.self();
    if (codec::is_guest(list_.self())) {
        calls_.fail(call.id,
                    result<>::rejected(errc::refused, "expected the address of a member, found a guest"));
    } else if (lender == list_.self() || lender == 0) {
        const result<crdt::replica_id> loan = co_await lend();
        calls_.reply(call.id, codec::rpc_value{crdt::encode(loan.value)}, loan);
    } else {
        const codec::rpc_value request;
        const result<codec::rpc_value> loan =
            co_await calls_.call<codec::rpc_value>(calls_.link_to(lender).value(), lend_method, request,
                                                   net::later(loop_.now(), 3 * guest_answer_max));
        calls_.reply(call.id, loan.value, loan);
    }
}

node_id guest_registry::find_lender() const {
    const auto is_open = [this](node_id member) {
        const session* const link = mesh_.find(member);
        const auto reports_open = [link](const auto& each) {
            return each.second.peer == link->peer().replica && each.second.phase == codec::node_phase::open;
        };
        return member == list_.self() ? shard_.phase() == codec::node_phase::open
                                      : link != nullptr && !link->is_silent() &&
                                            std::ranges::any_of(shard_.progress().links(), reports_open);
    };
    const std::vector<node_id> members = list_.member_ids();
    const auto lowest = std::ranges::find_if(members, is_open);
    return lowest != members.end() ? *lowest : node_id();
}

net::task<result<crdt::replica_id>> guest_registry::lend() {
    const auto unavailable = [this](const std::string& why) {
        return result<>::rejected(errc::unavailable,
                                  fmt::format("node {} admits no guest: {}", list_.self(), why));
    };
    if (shard_.phase() != codec::node_phase::open || shard_.is_fenced() || list_.number() == 0) {
        co_return unavailable("it is loading or stopping, or belongs to no cluster");
    }
    // Rows precede all other frames. So the first read brings the earlier loans, and the second spreads this one.
    result<acknowledgements> heard =
        co_await shard_.reads().read_barrier(consistency_level::majority, guest_answer_max);
    if (!heard) {
        co_return unavailable(heard.reason);
    }
    const node_id free = find_free_id();
    if (free == 0) {
        co_return result<>::rejected(
            errc::limit_exceeded,
            fmt::format(
                "the cluster has {} guests, and supports no more: stop some, or connect this process as a "
                "client. A guest that has crashed counts for {} s (guest_absence_max)",
                codec::guests_max, absence_max_ / std::chrono::seconds(1)));
    }
    const crdt::replica_id guest{free, next_incarnation(free)};
    members_.merge({.node = guest.node, .incarnation = guest.incarnation});
    bool is_spread = false;
    const scope_exit at_end([&] {
        if (!is_spread) {
            ban(guest);
        }
    });
    heard = co_await shard_.reads().read_barrier(consistency_level::majority, guest_answer_max);
    if (is_spread = heard && list_.has_guest(guest); !is_spread) {
        co_return unavailable(heard ? "another member has lent the same id" : heard.reason);
    }
    co_return result<crdt::replica_id>::ok(guest);
}

node_id guest_registry::find_free_id() const {
    const std::vector<node_id> members = list_.member_ids();
    std::optional<std::tuple<bool, std::uint64_t, node_id>> best;
    for (node_id id(codec::applicant_node + 1); codec::is_guest(id); ++id) {
        const auto row = list_.rows().find(id);
        const bool is_new = row == list_.rows().end();
        if (is_new || row->second.is_banned()) {
            const std::tuple rank(
                members[id % members.size()] != list_.self(),
                is_new ? std::numeric_limits<std::uint64_t>::max() : row->second.incarnation, id);
            best = std::min(best.value_or(rank), rank);
        }
    }
    return best ? std::get<2>(*best) : node_id();
}

std::uint64_t guest_registry::next_incarnation(node_id guest) const {
    std::uint64_t highest =
        std::max(shard_.highest_incarnation(guest), incarnation_at(shard_.objects().wall_time()));
    if (const auto row = list_.rows().find(guest); row != list_.rows().end()) {
        highest = std::max(highest, row->second.ban);
    }
    // The guests of a restored backup have left neither rows nor batches.
    for (const crdt::dot_vector::entry& each : shard_.delta().joined_dots()) {
        if (each.replica.node == guest) {
            highest = std::max(highest, each.replica.incarnation);
        }
    }
    return highest + 1;
}

// --- Absences.

net::task<> guest_registry::run() {
    net::event_timer timer(loop_, changed_);
    for (;;) {
        changed_.reset();
        observe();
        processes overdue;
        net::monotonic_time next = net::no_deadline;
        for (auto& [guest, state] : absent_) {
            if (had_majority_ && state.due <= loop_.now()) {
                overdue.push_back(guest);
                state.due = net::later(loop_.now(), absence_max_ / 10);
            }
            next = std::min(next, state.due);
        }
        timer.set(had_majority_ ? next : net::no_deadline);
        if (!overdue.empty()) {
            co_await expel_unseen(std::move(overdue));
        }
        co_await changed_.wait();
    }
}

void guest_registry::observe() {
    const net::monotonic_time now = loop_.now();
    const net::monotonic_time due = net::later(now, absence_max_);
    // The guests are not to blame for the time in which this node was cut off.
    const bool counts_on = std::exchange(had_majority_, has_majority()) && had_majority_;
    const processes were_linked = std::exchange(linked_, {});
    const std::map<crdt::replica_id, absence> were_absent = std::exchange(absent_, {});
    for (const crdt::replica_id& guest : list_.guests()) {
        const session* const link = mesh_.find(guest.node);
        if (link != nullptr && link->peer().replica == guest) {
            linked_.push_back(guest);
        } else if (const auto known = were_absent.find(guest); known != were_absent.end()) {
            absent_[guest] = {known->second.seen, counts_on ? known->second.due : due};
        } else {
            absent_[guest] = {
                std::ranges::binary_search(were_linked, guest) ? now : net::monotonic_time::min(), due};
        }
    }
}

bool guest_registry::has_majority() const {
    std::vector<node_id> absent = shard_.others().other_members();
    std::erase_if(absent, [this](node_id member) { return mesh_.find(member) != nullptr; });
    return shard_.phase() == codec::node_phase::open && list_.is_member(list_.self()) &&
           list_.is_majority_without(absent);
}

bool guest_registry::has_seen_lately(const crdt::replica_id& guest) const {
    const auto found = absent_.find(guest);
    return std::ranges::binary_search(linked_, guest) ||
           (found != absent_.end() && found->second.seen > loop_.now() - absence_max_);
}

net::task<> guest_registry::expel_unseen(processes overdue) {
    std::vector<node_id> silent;
    std::vector<net::task<>> questions;
    for (const node_id member : shard_.others().other_members()) {
        questions.push_back(ask_member(member, &overdue, &silent));
    }
    co_await net::when_all(std::move(questions));
    std::ranges::sort(silent);
    observe();
    for (const crdt::replica_id& guest : overdue) {
        if (list_.is_majority_without(silent) && !has_seen_lately(guest)) {
            expel(guest, fmt::format("no member has had a link to it for {} s",
                                     absence_max_ / std::chrono::seconds(1)));
        }
    }
}

net::task<> guest_registry::ask_member(node_id member, processes* unseen, std::vector<node_id>* silent) {
    if (const std::optional<link_id> link = calls_.link_to(member)) {
        const codec::rpc_value question{crdt::encode(*unseen)};
        const result<codec::rpc_value> answer = co_await calls_.call<codec::rpc_value>(
            *link, missing_method, question, net::later(loop_.now(), guest_answer_max));
        try {
            for (const crdt::replica_id& guest : crdt::decode<processes>(answer.value.value)) {
                std::erase(*unseen, guest);
            }
            co_return;
        } catch (const crdt::decode_error&) { // NOLINT(bugprone-empty-catch)
            // A failed call has an empty value.
        }
    }
    silent->push_back(member);
}

} // namespace phoenix::replication::detail
