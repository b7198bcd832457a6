#include "cluster/list_rules.hpp"

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/net/connect.hpp>
#include <phoenix/replication/error.hpp>

#include "base/number_max.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <system_error>
#include <utility>

namespace phoenix::replication {

const codec::list_row* find_row(const codec::raft_member_list& in, node_id node) noexcept {
    const auto found = std::ranges::lower_bound(in.rows, node, {}, &codec::list_row::node);
    return found != in.rows.end() && found->node == node ? &*found : nullptr;
}

bool has_member(const codec::raft_member_list& in, node_id node) noexcept {
    const codec::list_row* const row = find_row(in, node);
    return row != nullptr && row->is_member();
}

std::size_t count_members(const codec::raft_member_list& in) noexcept {
    return static_cast<std::size_t>(std::ranges::count_if(in.rows, &codec::list_row::is_member));
}

bool has_disk_voter(const codec::raft_member_list& in) noexcept {
    return std::ranges::any_of(in.rows,
                               [](const codec::list_row& each) { return each.is_member() && each.can_vote; });
}

bool has_other_voter(const codec::raft_member_list& in, node_id node) noexcept {
    return std::ranges::any_of(in.rows, [node, needs_disk = has_disk_voter(in)](const codec::list_row& each) {
        return each.is_member() && (each.can_vote || !needs_disk) && each.node != node;
    });
}

bool has_room_for(const codec::raft_member_list& in, node_id node) noexcept {
    return has_member(in, node) || (count_members(in) < list_members_max &&
                                    (find_row(in, node) != nullptr || in.rows.size() < list_rows_max));
}

std::vector<node_id> other_members_with_data(const codec::raft_member_list& in, node_id node) {
    std::vector<node_id> found;
    for (const codec::list_row& each : in.rows) {
        if (each.is_member() && each.keeps_data && each.node != node) {
            found.push_back(node_id(each.node));
        }
    }
    return found;
}

std::uint64_t hash_other_disks(const codec::raft_member_list& in, node_id node) {
    return crdt::bytes_hash(other_members_with_data(in, node));
}

std::uint64_t hash_members(const codec::raft_member_list& in) {
    std::vector<std::uint64_t> words;
    for (const codec::list_row& each : in.rows) {
        words.insert(words.end(), {each.node, each.listing});
    }
    return crdt::bytes_hash(words) | 1U;
}

codec::list_row joining_row(const codec::raft_member_list& in, codec::list_row wanted) {
    const codec::list_row* const present = find_row(in, node_id(wanted.node));
    wanted.revision = present != nullptr ? present->revision + 1 : 1;
    wanted.listing = present != nullptr ? present->listing + present->listing % 2 : 0;
    return wanted;
}

codec::list_row removing_row(const codec::list_row& present) {
    return {.node = present.node, .revision = present.revision + 1, .listing = present.listing | 1};
}

bool is_applicable(const codec::raft_member_list& to, const codec::list_row& request) {
    if (!request.is_member() && request.keeps_data &&
        request.disks != hash_other_disks(to, node_id(request.node))) {
        return false;
    }
    if (request.checked_members != 0 && request.checked_members != hash_members(to)) {
        return false;
    }
    const codec::list_row* const present = find_row(to, node_id(request.node));
    const bool is_next_revision = request.revision == (present != nullptr ? present->revision : 0) + 1;
    // The difference is unsigned, so a listing can neither go back nor jump ahead.
    const bool is_next_listing = request.listing - (present != nullptr ? present->listing : 0) <= 1;
    // A node that leaves or is removed before it was added gets its first row by that.
    const bool is_removable = present != nullptr || ((request.left_in != 0 || request.checked_members != 0) &&
                                                     to.rows.size() < list_rows_max);
    return is_next_revision && is_next_listing &&
           (request.is_member() ? has_room_for(to, node_id(request.node)) : is_removable);
}

void put_row(codec::raft_member_list& into, codec::list_row row) {
    row.keeps_data = row.keeps_data && row.is_member();
    // A ban cannot be undone, so only a checked removal may bring one.
    row.ban = !row.is_member() && row.checked_members != 0 ? row.ban : 0;
    row.disks = row.checked_members = 0;
    const auto index = std::ranges::lower_bound(into.rows, row.node, {}, &codec::list_row::node);
    if (index != into.rows.end() && index->node == row.node) {
        row.ban = std::max(row.ban, index->ban);
        *index = std::move(row);
    } else {
        into.rows.insert(index, std::move(row));
    }
}

std::uint64_t generation_of(const codec::raft_member_list& list) {
    std::vector<std::uint64_t> words;
    for (const codec::list_row& each : list.rows) {
        if (each.is_member()) {
            words.insert(words.end(), {each.node, each.listing});
        }
    }
    return list.number != 0 ? crdt::bytes_hash(words) | 1U : 0;
}

bool is_member_address(const std::string& address) {
    if (address.empty() || address.size() > codec::limits().name_bytes_max) {
        return address.empty();
    }
    if (const std::optional<net::endpoint> numeric = net::endpoint::try_parse(address)) {
        return numeric->is_unix() ||
               (numeric->port() != 0 && *numeric != net::endpoint::any_v4(numeric->port()) &&
                *numeric != net::endpoint::any_v6(numeric->port()));
    }
    try {
        return net::host_and_port::parse(address).port != 0;
    } catch (const std::system_error&) {
        return false;
    }
}

void check_row(const codec::list_row& row) {
    const std::string action = fmt::format("reading the row of node {} in the member list: ", row.node);
    if (const std::uint64_t highest = std::max({row.revision, row.listing, row.ban, row.left_in});
        highest > number_max) {
        throw_error(errc::protocol_violation,
                    fmt::format("{}expected numbers of at most {}, found {}", action, number_max, highest));
    }
    if (!is_member_address(row.address) || (!row.is_member() && !row.address.empty())) {
        throw_error(errc::protocol_violation,
                    action + "expected HOST:PORT for a member, or no address, found " + row.address);
    }
}

void check_list(const codec::raft_member_list& list) {
    std::ranges::for_each(list.rows, check_row);
    if (list.cluster_id == 0 || list.number > number_max || count_members(list) == 0 ||
        count_members(list) > list_members_max) {
        throw_error(errc::protocol_violation,
                    fmt::format("reading a member list: expected a cluster id, a number of at most {} and 1 "
                                "to {} members, found {}, {} and {}",
                                number_max, list_members_max, list.cluster_id, list.number,
                                count_members(list)));
    }
    if (const std::uint32_t expected = codec::checksum_of(list); list.checksum != expected) {
        throw_error(errc::protocol_violation,
                    fmt::format("reading member list {}: expected the checksum {}, found {}", list.number,
                                expected, list.checksum));
    }
}

codec::raft_member_list read_list(std::span<const std::byte> payload) {
    const codec::frame aligned =
        codec::frame::of(codec::raft_member_list::kind, codec::lane::control, payload);
    try {
        auto list = codec::decode<codec::raft_member_list>(aligned.payload(), {});
        check_list(list);
        return list;
    } catch (const std::system_error& e) {
        throw_error(errc::unreadable_data, e.what());
    }
}

std::vector<std::byte> write_list(const codec::raft_member_list& list) {
    const codec::frame encoded = codec::encode(list);
    return {encoded.payload().begin(), encoded.payload().end()};
}

} // namespace phoenix::replication
