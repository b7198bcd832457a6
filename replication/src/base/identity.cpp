#include <phoenix/replication/detail/identity.hpp>

#include <fmt/format.h>
#include <fmt/ranges.h>

namespace phoenix::replication {

std::string to_string(const crdt::replica_id& replica) {
    return fmt::format("{}/{}", replica.node, replica.incarnation);
}

std::vector<codec::vector_entry> to_wire(const crdt::version_vector& has) {
    std::vector<codec::vector_entry> entries;
    entries.reserve(has.size());
    for (const auto& [replica, number] : has) {
        entries.push_back({to_wire(replica), number});
    }
    return entries;
}

crdt::version_vector from_wire(const std::vector<codec::vector_entry>& entries) {
    crdt::version_vector has;
    for (const codec::vector_entry& each : entries) {
        has.advance(from_wire(each.origin), each.number);
    }
    return has;
}

std::string describe_nodes(std::span<const node_id> ids) {
    return ids.empty() ? "nodes" : fmt::format("node{} {}", ids.size() == 1 ? "" : "s", fmt::join(ids, ", "));
}

std::string type_to_string(std::uint64_t id) {
    return fmt::format("0x{:016x}", id);
}

std::string quote_key(std::string_view key) {
    constexpr std::size_t shown_max = 64;
    std::string text = "\"";
    for (const char each : key.substr(0, shown_max)) {
        const auto code = static_cast<unsigned char>(each);
        if (code >= ' ' && code <= '~' && each != '"' && each != '\\') {
            text += each;
        } else {
            text += fmt::format("\\x{:02x}", code);
        }
    }
    return text + (key.size() > shown_max ? "\"..." : "\"");
}

} // namespace phoenix::replication
