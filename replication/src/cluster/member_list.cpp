#include "cluster/member_list.hpp"

#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/config.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include "transport/own_address.hpp"

#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

namespace phoenix::replication {

namespace {

template <class T>
void merge_into(std::vector<T>& list, const std::vector<T>& more) {
    std::vector<T> both;
    std::ranges::set_union(list, more, std::back_inserter(both));
    list = std::move(both);
}

void merge_lowest(std::vector<codec::founding>& list, const std::vector<codec::founding>& more,
                  std::size_t count) {
    std::set<codec::founding> both(list.begin(), list.end());
    both.insert(more.begin(), more.end());
    list.assign(both.begin(), both.end());
    list.resize(std::min(list.size(), count));
}

/// Joins two rows of one node. A later incarnation replaces only the facts of a process, such as its types.
void join(codec::member& known, const codec::member& row) {
    const std::uint64_t listing = std::max(known.listing, row.listing);
    std::vector<codec::founding> foundings = known.foundings;
    merge_lowest(foundings, row.foundings, codec::member::foundings_max);
    const codec::member_zone zone = std::max(known.zone, row.zone);
    const bool is_named = known.is_named || row.is_named;
    const std::uint64_t first_incarnation = std::max(known.first_incarnation, row.first_incarnation);
    const std::uint64_t ban = std::max(known.ban, row.ban);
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
    known.foundings = std::move(foundings);
    known.is_named = is_named;
    known.zone = zone;
    known.first_incarnation = first_incarnation;
    known.ban = ban;
    known.standing = standing;
}

} // namespace

member_list::member_list(node_id self, std::vector<node_id> configured)
    : self_(self), configured_(std::move(configured)) {
    std::ranges::sort(configured_);
}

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
    if (number_ != 0) {
        // Only the Raft-managed list sets these. If a peer's row could, nodes with the same list would have different
        // views.
        known.listing = is_new ? 0 : before.listing;
    } else if (row.node != self_ && known.is_banned()) {
        // A node that had not heard of the ban may have listed this one again.
        known.listing |= 1;
    }
    const bool has_changed = is_new || known != before;
    const bool is_arrival =
        is_new || known.incarnation != before.incarnation || known.listing != before.listing;
    arrivals_ += is_arrival ? 1 : 0;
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

void member_list::add_founding(codec::founding found) {
    // If a group is bootstrapped anew, the row keeps its first id, which the absent members know.
    if (std::ranges::count(rows_.at(self_).foundings, found.group, &codec::founding::group) == 0) {
        merge({.node = self_, .foundings = {found}});
    }
}

std::vector<codec::founding> member_list::foundings() const {
    std::vector<codec::founding> all;
    for (const auto& [node, row] : rows_) {
        merge_lowest(all, row.foundings, codec::hello::foundings_max);
    }
    return all;
}

bool member_list::remove_member(node_id node) {
    const auto found = rows_.find(node);
    if (!configured_.empty() || node == self_ || found == rows_.end() || found->second.is_removed()) {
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
    if (number_ == 0 && found != rows_.end() && found->second.is_removed()) {
        ++found->second.listing;
        ++arrivals_;
        changes_.note(node);
    }
}

void member_list::adopt(const codec::raft_member_list& list) {
    PHOENIX_ASSERT(list.number >= number_ && list.number != 0, "the number of the list never decreases",
                   list.number, number_);
    number_ = list.number;
    configured_.clear();
    for (auto& [node, row] : rows_) {
        row.listing = 0;
    }
    for (const codec::list_row& each : list.rows) {
        codec::member& row = rows_[node_id(each.node)];
        row.node = each.node;
        row.listing = each.listing;
        row.ban = std::max(row.ban, each.ban);
        if (each.is_member()) {
            configured_.push_back(node_id(each.node));
        }
    }
    for (const auto& [node, row] : rows_) {
        changes_.note(node);
    }
    ++arrivals_;
    check();
}

bool member_list::is_listed(node_id node) const noexcept {
    if (!configured_.empty()) {
        return std::ranges::binary_search(configured_, node);
    }
    const auto found = rows_.find(node);
    return found == rows_.end() || !found->second.is_removed();
}

bool member_list::is_banned(node_id node) const noexcept {
    const auto found = rows_.find(node);
    return found != rows_.end() && found->second.is_banned();
}

bool member_list::is_majority_without(const std::vector<node_id>& absent) const {
    const auto is_present = [&](node_id node) {
        return !std::ranges::binary_search(absent, node);
    };
    return 2 * std::ranges::count_if(electorate(), is_present) > std::ssize(electorate());
}

const std::vector<node_id>& member_list::electorate() const {
    if (electorate_changes_ == changes_.count()) {
        return electorate_;
    }
    std::vector<node_id> named;
    electorate_ = configured_;
    for (const auto& [node, row] : rows_) {
        if (configured_.empty() && !row.is_removed()) {
            electorate_.push_back(node);
            if (row.is_named) {
                named.push_back(node);
            }
        }
    }
    if (named.size() >= 3) {
        electorate_ = std::move(named);
    }
    electorate_changes_ = changes_.count();
    return electorate_;
}

node_id member_list::find_without(std::uint64_t type) const noexcept {
    for (const auto& [node, row] : rows_) {
        if (!row.types.empty() && is_listed(node) && !std::ranges::binary_search(row.types, type)) {
            return node;
        }
    }
    return 0;
}

std::vector<node_id> member_list::find_sole_holders(const std::vector<node_id>& heard,
                                                    node_id doubted) const {
    std::vector<node_id> all = configured_;
    for (const auto& [node, row] : rows_) {
        if (node == doubted || (configured_.empty() && !row.is_removed())) {
            merge_into(all, {node});
        }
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
        return std::ranges::binary_search(each.second.marks, mark) && is_listed(each.first);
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
        return is_listed(each.first) && !has_mark(each.first, format_mark::converts(own.name, own.version));
    };
    if (formats_.is_pending(format) && std::ranges::any_of(rows_, lacks_conversion)) {
        return false;
    }
    if (!own.hashes_depend_on_shape) {
        return true;
    }
    const std::uint64_t mark = format_mark::hashes(own.name, own.shape);
    return std::ranges::all_of(rows_, [&](const auto& each) {
        return each.second.marks.empty() || has_mark(each.first, mark) || !is_listed(each.first);
    });
}

void member_list::check() const noexcept {
    const auto own = rows_.find(self_);
    PHOENIX_ASSERT(number_ != 0 || own == rows_.end() || !own->second.is_removed(),
                   "only a Raft-managed list can lack the local node", self_, own->second.listing);
    PHOENIX_ASSERT(number_ == 0 || !configured_.empty(), "a Raft-managed list has a member", number_);
}

} // namespace phoenix::replication
