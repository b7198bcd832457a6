#include <phoenix/replication/core/identity.hpp>

namespace phoenix::replication {

std::string to_text(const crdt::replica_id& replica) {
    return std::to_string(replica.node) + "/" + std::to_string(replica.incarnation);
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

std::string describe_nodes(std::span<const std::uint64_t> ids) {
    std::string text = ids.size() == 1 ? "node" : "nodes";
    for (std::size_t index = 0; index < ids.size(); ++index) {
        text += index == 0 ? " " : ", ";
        text += std::to_string(ids[index]);
    }
    return text;
}

} // namespace phoenix::replication
