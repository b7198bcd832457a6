#include "raft/group/state_comparison.hpp"

#include <phoenix/crdt/byte_stream.hpp>

namespace phoenix::replication::raft {

std::vector<std::byte> state_report::encode() const {
    crdt::byte_writer out;
    out.write_varint(at.value);
    out.write_varint(by.node);
    out.write_fixed64(by.disk);
    out.write_fixed64(hash);
    out.write_fixed64(encoding);
    return out.take();
}

state_report state_report::decode(std::span<const std::byte> from) {
    crdt::byte_reader in(from);
    state_report made{};
    made.at = log_index(in.read_varint());
    made.by.node = node_id(in.read_varint());
    made.by.disk = in.read_fixed64();
    made.hash = in.read_fixed64();
    made.encoding = in.read_fixed64();
    in.expect_end();
    return made;
}

std::vector<member_id> state_comparison::add(const state_report& next, const configuration& members) {
    if (next.at > at_) {
        at_ = next.at;
        reports_.clear();
    }
    std::vector<member_id> wrong;
    if (next.at < at_) {
        return wrong;
    }
    reports_[next.by] = next;
    // Two different hashes do not tell which state is wrong. A blamed member drops its data, so it takes a quorum.
    if (is_confirmed(next.by, members)) {
        for (const auto& [id, report] : reports_) {
            if (report.hash != next.hash && report.encoding == next.encoding) {
                wrong.push_back(id);
            }
        }
    }
    return wrong;
}

bool state_comparison::is_confirmed(const member_id& who, const configuration& members) const {
    const auto own = reports_.find(who);
    return own != reports_.end() && members.has_quorum([&](const member_id& id) {
        const auto found = reports_.find(id);
        return found != reports_.end() && found->second.hash == own->second.hash;
    });
}

} // namespace phoenix::replication::raft
