#include "cluster/member_list.hpp"

#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/config.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include "cluster/lifting.hpp"
#include "cluster/list_rules.hpp"
#include "transport/own_address.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

namespace phoenix::replication {

namespace {

template <class T>
void merge_into(std::vector<T>& list, const std::vector<T>& more) {
    std::vector<T> both;
    std::ranges::set_union(list, more, std::back_inserter(both));
    list = std::move(both);
}

/// Joins two rows of one node. A later incarnation replaces only the facts of a process, such as its types.
void join(codec::member& known, const codec::member& row) {
    const std::uint64_t listing = std::max(known.listing, row.listing);
    const codec::member_zone zone = std::max(known.zone, row.zone);
    const std::uint64_t first_incarnation = std::max(known.first_incarnation, row.first_incarnation);
    const std::uint64_t ban = std::max(known.ban, row.ban);
    // A newcomer lifts a row without knowing whether the ban was meant for that very copy.
    const bool is_ban_evaded = known.is_banned() && !codec::is_guest(row.node) &&
                               is_same_copy(known.first_incarnation, first_incarnation);
    const codec::member_standing standing{std::max(known.standing.step, row.standing.step)};
    if (row.incarnation > known.incarnation) {
        known = row;
    } else if (row.incarnation == known.incarnation) {
        merge_into(known.types, row.types);
        merge_into(known.skipped, row.skipped);
        merge_into(known.marks, row.marks);
        if (known.address != row.address && std::pair(scope_of(row.address), row.address) >
                                                std::pair(scope_of(known.address), known.address)) {
            known.address = row.address;
        }
    }
    known.listing = listing;
    known.zone = zone;
    known.first_incarnation = first_incarnation;
    known.ban = is_ban_evaded ? std::max(ban, first_incarnation) : ban;
    known.standing = standing;
}

/// Each process of a guest begins without data, and ends all earlier ones. Only a ban removes it.
void derive_guest_fields(codec::member& row, bool is_own) {
    row.first_incarnation = row.incarnation;
    row.ban = std::max(row.ban, std::max<std::uint64_t>(row.incarnation, 1) - 1);
    row.listing = row.is_banned() && !is_own ? 1 : 0;
}

} // namespace

bool member_list::merge(const codec::member& row) {
    const auto [index, is_new] = rows_.try_emplace(node_id(row.node), row);
    codec::member& known = index->second;
    const codec::member before = known;
    join(known, row);
    if (!is_cluster() && row.incarnation != before.incarnation) {
        // The removal of a node's earlier copy must not affect a later one.
        const codec::member& later = row.incarnation > before.incarnation ? row : before;
        known.listing = later.listing;
    }
    if (codec::is_guest(row.node)) {
        derive_guest_fields(known, row.node == self_);
    } else if (row.node != self_ && known.is_banned()) {
        // A node that had not heard of the ban may have listed this one again.
        known.listing |= 1;
    } else if (before.is_banned() && !known.is_banned() && known.is_removed()) {
        // The node has begun anew. A third node may bring its writes, so closings must wait for it even without a link.
        ++known.listing;
    }
    const bool has_changed = is_new || known != before;
    const bool is_arrival =
        is_new || known.incarnation != before.incarnation || known.listing != before.listing;
    arrivals_ += is_arrival ? 1 : 0;
    guest_arrivals_ += is_arrival && codec::is_guest(row.node) ? 1 : 0;
    if (has_changed) {
        changes_.note(node_id(row.node));
    }
    if (row.node == self_) {
        // The removal may have concerned earlier data of this node. Its higher counter wins wherever the two rows meet.
        restore(self_);
    }
    check();
    return has_changed;
}

bool member_list::remove_member(node_id node) {
    const auto found = rows_.find(node);
    if (node == self_ || found == rows_.end() || found->second.is_removed()) {
        return false;
    }
    ++found->second.listing;
    ++arrivals_;
    changes_.note(node);
    check();
    return true;
}

void member_list::restore(node_id node) {
    if (node != self_ && is_banned(node)) {
        return;
    }
    const auto found = rows_.find(node);
    // The counter is raised instead of being reset. Rows are joined by their maximum, so a delayed copy of the old row
    // would otherwise remove the node again.
    if (found != rows_.end() && found->second.is_removed()) {
        ++found->second.listing;
        ++arrivals_;
        changes_.note(node);
    }
}

void member_list::adopt(const codec::raft_member_list& list) {
    PHOENIX_ASSERT(list.number >= number_ && list.number != 0, "the number of the list never decreases",
                   list.number, number_);
    number_ = list.number;
    members_.clear();
    for (const codec::list_row& each : list.rows) {
        if (each.is_member()) {
            members_.push_back(node_id(each.node));
        }
    }
    for (const codec::list_row& each : list.rows) {
        if (const std::uint64_t ban = each.is_member() ? 0 : std::max(each.ban, each.left_in);
            each.is_member() || ban != 0) {
            codec::member row{.node = each.node, .ban = ban};
            row.address = each.address; // until the node's own row arrives
            merge(row);
        }
    }
    if (const std::uint64_t next = generation_of(list); std::exchange(generation_, next) != next) {
        ++generation_changes_;
        ++arrivals_;
    }
    changes_.note(self_);
    check();
}

void member_list::set_generation_of(const crdt::replica_id& process, std::uint64_t generation) {
    auto& known = generations_[process.node];
    if (process.incarnation >= known.first && known != std::pair(process.incarnation, generation)) {
        known = {process.incarnation, generation};
        ++generation_changes_;
    }
}

bool member_list::shares_generation(const crdt::replica_id& process) const noexcept {
    const auto found = generations_.find(process.node);
    return number_ == 0 ||
           (found != generations_.end() && found->second == std::pair(process.incarnation, generation_));
}

bool member_list::is_known(node_id node) const noexcept {
    const auto found = rows_.find(node);
    return found == rows_.end() || !found->second.is_removed() || std::ranges::binary_search(members_, node);
}

bool member_list::is_member(node_id node) const noexcept {
    return number_ != 0 ? std::ranges::binary_search(members_, node)
                        : is_known(node) && !codec::is_guest(node);
}

std::vector<node_id> member_list::member_ids() const {
    std::vector<node_id> all = members_;
    for (const auto& [node, row] : rows_) {
        if (number_ == 0 && is_member(node)) {
            all.push_back(node);
        }
    }
    return all;
}

bool member_list::is_banned(node_id node) const noexcept {
    const auto found = rows_.find(node);
    return found != rows_.end() && found->second.is_banned();
}

std::vector<crdt::replica_id> member_list::guests() const {
    std::vector<crdt::replica_id> all;
    for (const auto& [node, row] : guest_rows()) {
        if (!row.is_banned()) {
            all.push_back({node, row.incarnation});
        }
    }
    return all;
}

bool member_list::has_guest(const crdt::replica_id& process) const noexcept {
    const auto found = rows_.find(process.node);
    return codec::is_guest(process.node) && found != rows_.end() &&
           found->second.incarnation == process.incarnation && !found->second.is_banned();
}

member_list::row_range member_list::guest_rows() const noexcept {
    return {rows_.upper_bound(node_id(codec::applicant_node)),
            rows_.upper_bound(node_id(codec::applicant_node + codec::guests_max))};
}

bool member_list::is_majority_without(const std::vector<node_id>& absent) const {
    const auto is_present = [&](node_id node) {
        return !std::ranges::binary_search(absent, node);
    };
    const std::vector<node_id> all = member_ids();
    return 2 * std::ranges::count_if(all, is_present) > std::ssize(all);
}

node_id member_list::find_without(std::uint64_t type) const noexcept {
    for (const auto& [node, row] : rows_) {
        if (!row.types.empty() && is_known(node) && !std::ranges::binary_search(row.types, type)) {
            return node;
        }
    }
    return 0;
}

std::vector<node_id> member_list::find_sole_holders(const std::vector<node_id>& heard,
                                                    node_id doubted) const {
    std::vector<node_id> all = member_ids();
    if (rows_.contains(doubted)) {
        merge_into(all, {doubted});
    }
    std::vector<node_id> silent;
    std::ranges::set_difference(all, heard, std::back_inserter(silent));
    const auto vouches = [&](node_id node) {
        const auto row = rows_.find(node);
        return std::ranges::binary_search(heard, node) && node != doubted && row != rows_.end() &&
               !row->second.may_lack_writes();
    };
    // Half of the nodes are enough, since they overlap every majority.
    return 2 * std::ranges::count_if(all, vouches) < std::ssize(all) ? silent : std::vector<node_id>();
}

std::uint64_t member_list::view_of(const std::vector<node_id>& nodes) const noexcept {
    // FNV-1a, over numbers in little-endian order.
    std::uint64_t hash = 0xcbf2'9ce4'8422'2325;
    const auto add = [&hash](std::uint64_t number) {
        for (int shift = 0; shift < 64; shift += 8) {
            hash = (hash ^ ((number >> shift) & 0xff)) * 0x100'0000'01b3;
        }
    };
    for (const node_id node : nodes) {
        const auto row = rows_.find(node);
        add(node);
        add(row != rows_.end() ? row->second.incarnation : 0);
        add(row != rows_.end() ? row->second.listing : 0);
    }
    return hash | 1;
}

bool member_list::may_send(const crdt::replica_id& sender, std::uint64_t type) const noexcept {
    const auto own = rows_.find(sender.node);
    return own == rows_.end() || own->second.types.empty() || own->second.incarnation > sender.incarnation ||
           std::ranges::any_of(rows_, [type](const auto& each) {
               return std::ranges::binary_search(each.second.types, type) ||
                      std::ranges::binary_search(each.second.skipped, type);
           });
}

bool member_list::lacks_type(node_id node, std::uint64_t type) const noexcept {
    const auto found = rows_.find(node);
    return found != rows_.end() && !found->second.types.empty() &&
           !std::ranges::binary_search(found->second.types, type);
}

bool member_list::has_all_for(node_id from, node_id to) const noexcept {
    const auto source = rows_.find(from);
    const auto target = rows_.find(to);
    return source == rows_.end() || target == rows_.end() ||
           std::ranges::none_of(source->second.skipped, [&](std::uint64_t type) {
               return std::ranges::binary_search(target->second.types, type);
           });
}

bool member_list::has_mark(node_id node, std::uint64_t mark) const noexcept {
    const auto found = rows_.find(node);
    return found != rows_.end() && std::ranges::binary_search(found->second.marks, mark);
}

bool member_list::is_marked_by_any(std::uint64_t mark) const noexcept {
    return std::ranges::any_of(rows_, [&](const auto& each) {
        return std::ranges::binary_search(each.second.marks, mark) && is_known(each.first);
    });
}

bool member_list::hash_alike(std::string_view format) const {
    const auto found = formats_.declared().find(format);
    if (found == formats_.declared().end()) {
        return true;
    }
    const format_declaration& own = found->second;
    if (is_marked_by_any(format_mark::converts(own.name, own.version + 1))) {
        return false;
    }
    const auto lacks_conversion = [&](const auto& each) {
        return is_known(each.first) && !has_mark(each.first, format_mark::converts(own.name, own.version));
    };
    if (formats_.is_pending(format) && std::ranges::any_of(rows_, lacks_conversion)) {
        return false;
    }
    if (!own.hashes_depend_on_shape) {
        return true;
    }
    const std::uint64_t mark = format_mark::hashes(own.name, own.shape);
    return std::ranges::all_of(rows_, [&](const auto& each) {
        return each.second.marks.empty() || has_mark(each.first, mark) || !is_known(each.first);
    });
}

void member_list::check() const noexcept {
    const auto own = rows_.find(self_);
    PHOENIX_ASSERT(own == rows_.end() || !own->second.is_removed(), "a node knows itself", self_,
                   own->second.listing);
    PHOENIX_ASSERT(number_ == 0 || !members_.empty(), "a list has a member", number_);
}

} // namespace phoenix::replication
