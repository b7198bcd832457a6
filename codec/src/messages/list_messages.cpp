#include <phoenix/codec/detail/list_messages.hpp>

#include <phoenix/codec/crc32c.hpp>

#include <array>
#include <span>

namespace phoenix::codec {

std::uint32_t checksum_of(const raft_member_list& list) noexcept {
    const std::array head{list.cluster_id, list.group, list.number};
    std::uint32_t sum = crc32c(std::as_bytes(std::span(head)));
    for (const list_row& each : list.rows) {
        const std::uint64_t flags = (each.can_vote ? 1U : 0U) | (each.keeps_data ? 2U : 0U);
        const std::array row{each.node, each.revision, each.listing, flags};
        sum = crc32c(std::as_bytes(std::span(row)), sum);
        sum = crc32c(std::as_bytes(std::span(each.address)), sum);
        for (const std::uint64_t number : {each.ban, each.left_in, each.claim}) {
            if (number != 0) {
                sum = crc32c(std::as_bytes(std::span(&number, 1)), sum);
            }
        }
        for (const auto& [keyspace, shards] : each.holdings) {
            sum = crc32c(std::as_bytes(std::span(&keyspace, 1)), sum);
            sum = crc32c(std::as_bytes(std::span(shards)), sum);
        }
    }
    return sum;
}

} // namespace phoenix::codec
