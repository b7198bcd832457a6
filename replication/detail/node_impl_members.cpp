// The functions of node_impl that change the members, or serve the source of an agreed member list.
#include <phoenix/config.hpp>
#include <phoenix/replication/detail/node_impl.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

namespace phoenix::replication::detail {

namespace {

/// True if this node and its linked peers are a majority of the members and `opponent`, which need not be a member.
[[nodiscard]] bool linked_members_outvote(const ack_exchange& acks, node_id opponent) {
    std::vector<node_id> voters = acks.members().electorate();
    std::erase(voters, opponent);
    const auto linked = std::ranges::count_if(voters, [&](node_id node) {
        return node == acks.members().self() || std::ranges::any_of(acks.links(), [node](const auto& each) {
                   return each.second.peer.node == node && each.second.has_reported;
               });
    });
    return std::cmp_greater(2 * linked, voters.size() + 1);
}

} // namespace

bool node_impl::remove_member(node_id node, departure kind) {
    const ack_exchange& acks = delta_.acks();
    const bool is_linked_elsewhere = std::ranges::any_of(acks.links(), [&](const auto& each) {
        const known_peer* const peer = acks.peers().find(each.second.peer);
        return peer != nullptr && peer->is_neighbour(node);
    });
    return !is_linked_elsewhere &&
           members_.remove_member(node, acks.peers().find(node) != nullptr, kind == departure::for_good);
}

void node_impl::mark_named_members() {
    const auto& rows = others().members().rows();
    for (const target_status& each : mesh_.targets()) {
        if (const auto row = rows.find(each.node); row != rows.end() && !row->second.is_named) {
            members_.merge({.node = each.node, .is_named = true});
        }
    }
}

void node_impl::set_source(member_source& source) {
    source_ = &source;
    is_non_member_ = true;
    mesh_.announce_feature(codec::feature::raft_member_list);
}

void node_impl::adopt(const codec::raft_member_list& list) {
    member_list& members = delta_.acks().members();
    if (list.number != 0) {
        members.adopt(list);
        members_changed();
    }
    const bool was_non_member = std::exchange(is_non_member_, !members.is_listed(objects_.self().node));
    if (was_non_member == is_non_member_ || life_.phase() == codec::node_phase::stopping) {
        return;
    }
    if (is_non_member_) {
        has_loaded_.reset();
        life_.suspend();
    } else {
        life_.load_again(loop_.now());
    }
    work_.set();
}

bool node_impl::is_held_back(node_id node) const noexcept {
    const session* const found = mesh_.find(node);
    return found != nullptr && held_back_.contains(protocol_host::link_of(*found));
}

bool node_impl::needs_open_peer() const {
    if (source_ == nullptr) {
        // Newcomers do not know the members, so they cannot tell whether they are a majority.
        if (refused_by_ == 0 || (has_past_ && linked_members_outvote(delta_.acks(), refused_by_))) {
            return false;
        }
        // The refusal of a node that was removed since has no weight.
        const auto row = others().members().rows().find(refused_by_);
        return row == others().members().rows().end() || row->second.listing % 2 == 0;
    }
    const member_list& members = others().members();
    // A supervisor may start the other founders only once this one has opened.
    if (members.number() != 0 || reloads_ > 0 || source_->is_initial_member()) {
        return false;
    }
    // The peers may have a list. This node cannot tell, unless it has met one of them, now or before a restart.
    if (members.rows().size() <= 1 && is_alone()) {
        return expects_peers();
    }
    // The linked nodes may be newcomers, too. They are not if they have the data of some other process.
    const auto is_self_or_linked = [this](const auto& origin) {
        return origin.replica == objects_.self() ||
               std::ranges::any_of(delta_.acks().links(),
                                   [&](const auto& link) { return link.second.peer == origin.replica; });
    };
    return std::ranges::all_of(delta_.joined(), is_self_or_linked) &&
           std::ranges::any_of(mesh_.targets(), &target_status::is_missing);
}

void node_impl::log_blocked_loading(const std::vector<target_status>& targets) {
    const std::string missing = describe_missing(targets);
    const std::string why =
        source_ == nullptr
            ? fmt::format("node {} has refused it as a non-member", refused_by_)
            : "it has no member list, and these peers may have one: " +
                  (missing.empty() ? "those whose addresses lead back to this node" : missing) +
                  "; start them, or remove them from this node's peers";
    loop_.log(net::log_level::warning, node_component, "loading_blocked",
              "this node keeps loading, because " + why, {{"node", objects_.self().node}, {"reason", why}});
}

void node_impl::open_link(link_id link) {
    session* const opened = protocols_.find(link);
    PHOENIX_ASSERT(opened != nullptr && held_back_.contains(link), "only a link that is held back is opened",
                   link);
    protocols_.open(loop_.now(), *opened);
    life_.link_up(opened->peer().replica.node);
    detector_.link_up(loop_.now(), opened->peer().replica);
    held_back_.erase(link);
    record_peer(opened->peer().replica, true, {});
    work_.set();
}

void node_impl::close_link(link_id link, const std::string& why) {
    if (session* const closed = protocols_.find(link)) {
        mesh_.close(*closed, close_reason::not_member, why);
    }
}

std::optional<crdt::version_vector> node_impl::refuse_writes() {
    refuses_writes_ = true;
    if (!objects_.is_frozen()) {
        objects_.freeze(errc::stopping);
    }
    const bool is_reloading = reloads_ > 0 && !delta_.acks().has_opened();
    if (is_reloading || (disk_ && disk_->status().needs_restart)) {
        return std::nullopt;
    }
    delta_.close_batch(loop_.now());
    if (!delta_.try_publish_leftovers(loop_.now()) || delta_.has_withheld_changes() ||
        delta_.has_unpublished_state()) {
        return std::nullopt;
    }
    work_.set();
    return delta_.joined();
}

void node_impl::set_leaving(leaving_step step) {
    protocols_.set_leaving(step);
    work_.set();
}

void node_impl::accept_writes() noexcept {
    refuses_writes_ = false;
    if (!is_fenced_ && life_.phase() != codec::node_phase::stopping) {
        objects_.thaw();
    }
}

} // namespace phoenix::replication::detail
