#include <peer/consensus/raft_uploads.hpp>

namespace resp {

void raft_uploads::add(const raft_part& part, std::chrono::microseconds now) {
    std::size_t total = part.bytes.size();
    for (const auto& [id, each] : uploads_) {
        total += each.bytes.size();
    }
    upload& own = uploads_[part.upload];
    if (own.bytes.size() != part.offset || total > bytes_max) {
        remove(part.upload);
        return;
    }
    own.bytes.insert(own.bytes.end(), part.bytes.begin(), part.bytes.end());
    own.extended = now;
}

std::optional<raft_request> raft_uploads::assemble(const raft_part& last) const {
    const auto found = uploads_.find(last.upload);
    if (found == uploads_.end() || found->second.bytes.size() != last.offset) {
        return std::nullopt;
    }
    phoenix::crdt::byte_writer whole;
    whole.reserve(last.offset + last.bytes.size());
    whole.write_raw(found->second.bytes);
    whole.write_raw(last.bytes);
    return raft_request::decode(whole.bytes());
}

void raft_uploads::remove_abandoned(std::chrono::microseconds now) {
    std::erase_if(uploads_,
                  [now](const auto& each) { return each.second.extended < now - std::chrono::minutes(1); });
}

void raft_uploads::write(phoenix::crdt::byte_writer& out) const {
    out.write_varint(uploads_.size());
    for (const auto& [id, each] : uploads_) {
        out.write_varint(id);
        out.write_varint(static_cast<std::uint64_t>(each.extended.count()));
        out.write_varint(each.bytes.size());
        out.write_raw(each.bytes);
    }
}

raft_uploads raft_uploads::read(phoenix::crdt::byte_reader& in) {
    raft_uploads made;
    for (std::size_t left = in.read_count(3, "uploads"); left > 0; --left) {
        upload& each = made.uploads_[in.read_varint()];
        each.extended = std::chrono::microseconds(in.read_varint());
        const std::span<const std::byte> bytes = in.read_raw(in.read_count(1, "bytes"));
        each.bytes.assign(bytes.begin(), bytes.end());
    }
    return made;
}

} // namespace resp
