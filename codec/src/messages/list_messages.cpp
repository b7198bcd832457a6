#include <phoenix/codec/detail/list_messages.hpp>

#include <phoenix/codec/crc32c.hpp>

#include "flat.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <functional>
#include <span>
#include <string_view>

#include <membership_generated.h>

namespace phoenix::codec {

using namespace detail;

namespace {

/// The wire format of a list_row, without its address.
struct flat_list_row {
    std::uint64_t node;
    std::uint64_t revision;
    std::uint64_t listing;
    std::uint64_t flags;
};

constexpr std::uint64_t dismissed_row_flag = 1;
constexpr std::uint64_t voting_row_flag = 2;
constexpr std::uint64_t data_row_flag = 4;

[[nodiscard]] flat_list_row flatten(const list_row& row) noexcept {
    return {row.node, row.revision, row.listing,
            (row.is_dismissed ? dismissed_row_flag : 0) | (row.can_vote ? voting_row_flag : 0) |
                (row.keeps_data ? data_row_flag : 0)};
}

[[nodiscard]] list_row expand(const flat_list_row& row, std::string_view address) {
    return {.node = row.node,
            .revision = row.revision,
            .listing = row.listing,
            .address = std::string(address),
            .can_vote = (row.flags & voting_row_flag) != 0,
            .is_dismissed = (row.flags & dismissed_row_flag) != 0,
            .keeps_data = (row.flags & data_row_flag) != 0};
}

struct flat_holding {
    std::uint64_t node;
    std::uint64_t keyspace;

    friend auto operator<=>(const flat_holding&, const flat_holding&) = default;
};

/// The wire format of the holdings of some rows.
struct holding_columns {
    explicit holding_columns(std::span<const list_row> all) {
        for (const list_row& row : all) {
            for (const auto& [keyspace, numbers] : row.holdings) {
                keys.push_back({row.node, keyspace});
                shards.add(numbers);
            }
        }
    }

    [[nodiscard]] std::size_t size_in_bytes() const noexcept {
        return (sizeof(flat_holding) + 4) * keys.size() + 2 * shards.values.size();
    }

    std::vector<flat_holding> keys;
    lists_writer<std::uint16_t> shards;
};

/// Precondition: `to` is sorted by node.
template <class Table>
void read_holdings(const Table& flat, std::span<list_row> to) {
    constexpr std::string_view where = "holdings";
    const auto keys = detail::rows<flat_holding>(where, flat.holdings());
    const auto shards = read_lists(where, keys.size(), flat.shard_ends(), column(where, flat.shards()));
    for (std::size_t index = 0; index < keys.size(); ++index) {
        const auto row = std::ranges::lower_bound(to, keys[index].node, {}, &list_row::node);
        if (row == to.end() || row->node != keys[index].node ||
            (index > 0 && keys[index] <= keys[index - 1])) {
            refuse(where, "nodes that have rows and their keyspaces, in ascending order", keys[index].node);
        }
        if (shards[index].empty() ||
            std::ranges::adjacent_find(shards[index], std::greater_equal()) != shards[index].end()) {
            refuse(where, "at least one shard of a keyspace, in ascending order", keys[index].keyspace);
        }
        row->holdings[keys[index].keyspace] = owned(shards[index]);
    }
}

void check_list_rows(std::string_view where, std::span<const list_row> all, const limits& bounds) {
    std::uint64_t previous = 0;
    for (const list_row& each : all) {
        if (each.node <= previous) {
            refuse(where, "nodes in ascending order, each once, from 1 on", each.node);
        }
        previous = each.node;
        require_at_most("an address in bytes", bounds.name_bytes_max, each.address.size());
    }
}

} // namespace

std::uint32_t checksum_of(const raft_member_list& list) noexcept {
    const std::array head{list.cluster_id, list.group, list.number};
    std::uint32_t sum = crc32c(std::as_bytes(std::span(head)));
    for (const list_row& each : list.rows) {
        const flat_list_row row = flatten(each);
        sum = crc32c(std::as_bytes(std::span(&row, 1)), sum);
        sum = crc32c(std::as_bytes(std::span(each.address)), sum);
        if (each.ban != 0) {
            sum = crc32c(std::as_bytes(std::span(&each.ban, 1)), sum);
        }
        if (each.claim != 0) {
            sum = crc32c(std::as_bytes(std::span(&each.claim, 1)), sum);
        }
        for (const auto& [keyspace, shards] : each.holdings) {
            sum = crc32c(std::as_bytes(std::span(&keyspace, 1)), sum);
            sum = crc32c(std::as_bytes(std::span(shards)), sum);
        }
    }
    return sum;
}

frame encode(const raft_member_list& message, const limits& bounds) {
    require_at_most("raft_member_list.rows", bounds.peers_max, message.rows.size());
    check_list_rows("raft_member_list.rows", message.rows, bounds);
    std::vector<flat_list_row> flat;
    lists_writer<std::byte> addresses;
    std::vector<std::uint64_t> bans;
    std::vector<std::uint64_t> claims;
    for (const list_row& each : message.rows) {
        flat.push_back(flatten(each));
        addresses.add_text(each.address);
        if (each.claim != 0) {
            claims.resize(message.rows.size());
            claims[flat.size() - 1] = each.claim;
        }
        if (each.ban != 0) {
            bans.resize(message.rows.size());
            bans[flat.size() - 1] = each.ban;
        }
    }
    const holding_columns holdings(message.rows);
    message_builder out(raft_member_list::kind, bounds,
                        (sizeof(flat_list_row) + 4) * flat.size() + addresses.values.size() +
                            8 * (bans.size() + claims.size()) + holdings.size_in_bytes());
    const auto flat_rows = out.rows<wire::ListRow>(flat);
    const auto flat_ends = out.column(addresses.ends);
    const auto flat_addresses = out.text(text(addresses.values));
    const auto flat_bans = out.column(bans);
    const auto flat_claims = out.column(claims);
    const auto keys = out.rows<wire::Holding>(holdings.keys);
    const auto shard_ends = out.column(holdings.shards.ends);
    const auto shards = out.column(holdings.shards.values);
    return out.finish(wire::CreateRaftMemberList(
        out.flat(), message.cluster_id, message.group, message.number, flat_rows, flat_ends, flat_addresses,
        message.checksum, flat_bans, flat_claims, keys, shard_ends, shards));
}

raft_member_list raft_member_list::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::RaftMemberList>(kind, payload, bounds);
    const auto found = detail::rows<flat_list_row>("raft_member_list.rows", flat.rows());
    require_at_most("raft_member_list.rows", bounds.peers_max, found.size());
    const auto addresses = read_lists("raft_member_list.address_ends", found.size(), flat.address_ends(),
                                      std::as_bytes(std::span<const char>(text(flat.addresses()))));
    const auto bans = column("raft_member_list.bans", flat.bans());
    if (!bans.empty()) {
        require_rows("raft_member_list.bans", found.size(), bans.size());
    }
    raft_member_list message{flat.cluster_id(), flat.group(), flat.number(), {}, flat.checksum()};
    const auto claims = column("raft_member_list.claims", flat.claims());
    if (!claims.empty()) {
        require_rows("raft_member_list.claims", found.size(), claims.size());
    }
    for (std::size_t row = 0; row < found.size(); ++row) {
        message.rows.push_back(expand(found[row], text(addresses[row])));
        message.rows.back().ban = bans.empty() ? 0 : bans[row];
        message.rows.back().claim = claims.empty() ? 0 : claims[row];
    }
    check_list_rows("raft_member_list.rows", message.rows, bounds);
    read_holdings(flat, message.rows);
    return message;
}

frame encode(const list_status& message, const limits& bounds) {
    message_builder out(list_status::kind, bounds, 0);
    return out.finish(wire::CreateListStatus(out.flat(), message.cluster_id, message.number, message.admits,
                                             message.can_vote));
}

list_status list_status::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::ListStatus>(kind, payload, bounds);
    return {flat.cluster_id(), flat.number(), flat.admits(), flat.can_vote()};
}

frame encode(const list_request& message, const limits& bounds) {
    check_list_rows("list_request.node", {&message.row, 1}, bounds);
    const holding_columns holdings({&message.row, 1});
    message_builder out(list_request::kind, bounds, message.row.address.size() + holdings.size_in_bytes());
    const flat_list_row row = flatten(message.row);
    const auto address = out.text(message.row.address);
    const auto keys = out.rows<wire::Holding>(holdings.keys);
    const auto shard_ends = out.column(holdings.shards.ends);
    const auto shards = out.column(holdings.shards.values);
    return out.finish(wire::CreateListRequest(out.flat(), message.cluster_id, row.node, row.revision,
                                              row.listing, row.flags, address, message.is_relayed,
                                              message.row.disks, message.row.ban, message.row.checked_members,
                                              message.row.claim, keys, shard_ends, shards));
}

list_request list_request::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::ListRequest>(kind, payload, bounds);
    const flat_list_row row{flat.node(), flat.revision(), flat.listing(), flat.flags()};
    list_request message{flat.cluster_id(), expand(row, text(flat.address())), flat.is_relayed()};
    message.row.disks = flat.disks();
    message.row.ban = flat.ban();
    message.row.checked_members = flat.checked_members();
    message.row.claim = flat.claim();
    read_holdings(flat, {&message.row, 1});
    check_list_rows("list_request.node", {&message.row, 1}, bounds);
    return message;
}

} // namespace phoenix::codec
