#include <phoenix/codec/list_messages.hpp>

#include <phoenix/codec/crc32c.hpp>
#include <phoenix/codec/detail/flat.hpp>

#include <array>
#include <cstddef>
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
    }
    return sum;
}

frame encode(const raft_member_list& message, const limits& bounds) {
    require_at_most("raft_member_list.rows", bounds.peers_max, message.rows.size());
    check_list_rows("raft_member_list.rows", message.rows, bounds);
    std::vector<flat_list_row> flat;
    lists_writer<std::byte> addresses;
    std::vector<std::uint64_t> bans;
    for (const list_row& each : message.rows) {
        flat.push_back(flatten(each));
        addresses.add_text(each.address);
        if (each.ban != 0) {
            bans.resize(message.rows.size());
            bans[flat.size() - 1] = each.ban;
        }
    }
    message_builder out(raft_member_list::kind, bounds,
                        (sizeof(flat_list_row) + 4) * flat.size() + addresses.values.size() +
                            8 * bans.size());
    const auto flat_rows = out.rows<wire::ListRow>(flat);
    const auto flat_ends = out.column(addresses.ends);
    const auto flat_addresses = out.text(text(addresses.values));
    const auto flat_bans = out.column(bans);
    return out.finish(wire::CreateRaftMemberList(out.flat(), message.cluster_id, message.group,
                                                 message.number, flat_rows, flat_ends, flat_addresses,
                                                 message.checksum, flat_bans));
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
    for (std::size_t row = 0; row < found.size(); ++row) {
        message.rows.push_back(expand(found[row], text(addresses[row])));
        message.rows.back().ban = bans.empty() ? 0 : bans[row];
    }
    check_list_rows("raft_member_list.rows", message.rows, bounds);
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
    message_builder out(list_request::kind, bounds, message.row.address.size());
    const flat_list_row row = flatten(message.row);
    const auto address = out.text(message.row.address);
    return out.finish(wire::CreateListRequest(
        out.flat(), message.cluster_id, row.node, row.revision, row.listing, row.flags, address,
        message.is_relayed, message.row.disks, message.row.ban, message.row.checked_members));
}

list_request list_request::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::ListRequest>(kind, payload, bounds);
    const flat_list_row row{flat.node(), flat.revision(), flat.listing(), flat.flags()};
    list_request message{flat.cluster_id(), expand(row, text(flat.address())), flat.is_relayed()};
    message.row.disks = flat.disks();
    message.row.ban = flat.ban();
    message.row.checked_members = flat.checked_members();
    check_list_rows("list_request.node", {&message.row, 1}, bounds);
    return message;
}

} // namespace phoenix::codec
