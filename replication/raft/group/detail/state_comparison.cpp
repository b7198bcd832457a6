#include <phoenix/replication/raft/group/detail/state_comparison.hpp>

#include <phoenix/crdt/core/byte_stream.hpp>

namespace phoenix::replication::raft {

std::vector<std::byte> state_report::encode() const {
    crdt::byte_writer out;
    out.write_varint(at.value);
    out.write_varint(by.node);
    out.write_fixed64(by.disk);
    out.write_fixed64(hash);
    return out.take();
}

state_report state_report::decode(std::span<const std::byte> from) {
    crdt::byte_reader in(from);
    state_report made{};
    made.at = log_index(in.read_varint());
    made.by.node = node_id(in.read_varint());
    made.by.disk = in.read_fixed64();
    made.hash = in.read_fixed64();
    in.expect_end();
    return made;
}

std::vector<member_id> state_comparison::add(const state_report& next, const configuration& members) {
    if (next.at > at_) {
        at_ = next.at;
        hashes_.clear();
    }
    std::vector<member_id> wrong;
    if (next.at < at_) {
        return wrong;
    }
    hashes_[next.by] = next.hash;
    const auto agrees = [&](const member_id& id) {
        const auto found = hashes_.find(id);
        return found != hashes_.end() && found->second == next.hash;
    };
    if (members.has_quorum(agrees)) {
        for (const auto& [id, hash] : hashes_) {
            if (hash != next.hash) {
                wrong.push_back(id);
            }
        }
    }
    return wrong;
}

} // namespace phoenix::replication::raft
