#include "node/link_admission.hpp"

#include "base/format_rules.hpp"
#include "telemetry/metric_names.hpp"
#include "transport/admission.hpp"
#include "transport/protocol_host.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace phoenix::replication::detail {

namespace {

/// True if this node and its linked peers are a majority of the members and `opponent`, which need not be a member.
[[nodiscard]] bool linked_members_outvote(const ack_exchange& acks, node_id opponent) {
    std::vector<node_id> voters = acks.others().members().member_ids();
    std::erase(voters, opponent);
    const auto linked = std::ranges::count_if(voters, [&](node_id node) {
        return node == acks.others().members().self() ||
               std::ranges::any_of(acks.links(), [node](const auto& each) {
                   return each.second.peer.node == node && each.second.has_acked;
               });
    });
    return std::cmp_greater(2 * linked, voters.size() + 1);
}

} // namespace

link_admission::link_admission(const context& node, const node_options& options)
    : loop_(node.loop), shard_(node.ordinary), list_(node.list), mesh_(node.sessions), restore_(node.restore),
      identity_(node.identity), has_past_(node.has_past), shared_settings_(options.shared_settings),
      admits_restrictive_nodes_(options.admits_restrictive_nodes) {}

std::vector<codec::data_format> link_admission::offered_formats() const {
    std::vector<codec::data_format> offered = list_.formats().offers();
    if (!shared_settings_.empty()) {
        const std::string name(settings_format_name);
        offered.insert(std::ranges::lower_bound(offered, name, {}, &codec::data_format::name),
                       codec::data_format{name, 1, shared_settings_, codec::format_stage::assumed});
    }
    return offered;
}

bool link_admission::is_established() const noexcept {
    const ack_exchange& acks = shard_.progress();
    return has_past_ || acks.has_opened() || std::ranges::any_of(acks.links(), [](const auto& each) {
               return each.second.has_acked && each.second.phase == codec::node_phase::open;
           });
}

codec::admission_terms link_admission::terms_for(node_id node, handshake::side side,
                                                 bool expects_peers) const {
    using codec::admission_terms;
    const member_list& members = list_;
    admission_terms terms;
    terms.shared_types = shard_.objects().types().ids();
    std::erase_if(terms.shared_types, [&](std::uint64_t id) { return members.find_without(id) != 0; });

    const auto row = members.rows().find(node);
    terms.first_incarnation = members.rows().at(self().node).first_incarnation;
    terms.receiver_ban = row != members.rows().end() ? row->second.ban : 0;
    const bool is_known = row != members.rows().end() && !row->second.types.empty();
    const bool is_member =
        members.is_known(node) && (is_known || (members.number() != 0 && members.is_member(node)));
    const bool is_dialer = side == handshake::side::dialer;
    const bool is_blank = members.rows().size() <= 1 && shard_.objects().size() == 0;
    // A starting node looks for its cluster at the addresses that it was given, if there are any.
    const bool seeks_cluster = is_established() ? is_dialer && is_blank : is_dialer || !expects_peers;
    terms.flags = (is_known ? admission_terms::knows_receiver : 0) |
                  (is_established() ? admission_terms::is_established : 0) |
                  (seeks_cluster ? admission_terms::seeks_cluster : 0);
    terms.flags |= terms.receiver_ban != 0 ? admission_terms::has_receiver_ban : 0;
    terms.flags |= identity_.is_former() ? admission_terms::has_former_cluster : 0;
    restore_.describe(terms);
    if (admits_restrictive_nodes_) {
        return terms;
    }
    terms.flags |= is_member ? 0 : admission_terms::checks_receiver;
    for (const auto& type : shard_.objects().types().all()) {
        const std::uint64_t id = shard_.objects().version_of(*type);
        if (std::ranges::binary_search(terms.shared_types, id)) {
            terms.written_types.push_back(id);
        }
    }
    std::ranges::sort(terms.written_types);
    return terms;
}

[[gnu::cold]] bool link_admission::mismatched(const greeting& met, const std::string& address) {
    if (!shard_.is_loading() || mesh_.peers() != 0) {
        return false;
    }
    // The text may come from an unauthenticated peer.
    mismatch_ = fmt::format("no peer accepts it, and its link with {} is refused: {}", address,
                            telemetry::printable_label(met.refusal->what()));
    mismatch_ends_ = net::later(loop_.now(), mesh_.retry_time_max());
    return true;
}

bool link_admission::has_weight(node_id refuser) const {
    // Newcomers do not know the members, so they cannot tell whether they are a majority.
    if (has_past_ && linked_members_outvote(shard_.progress(), refuser)) {
        return false;
    }
    // The refusal of a node that was removed since has no weight.
    const auto row = list_.rows().find(refuser);
    return row == list_.rows().end() || !row->second.is_removed();
}

std::string link_admission::obstacle() const {
    for (const auto& [node, why] : mesh_.mismatches()) {
        if (has_weight(node)) {
            return fmt::format("its release is incompatible with that of node {}: {}", node, why);
        }
    }
    return loop_.now() < mismatch_ends_ ? mismatch_ : std::string();
}

} // namespace phoenix::replication::detail
