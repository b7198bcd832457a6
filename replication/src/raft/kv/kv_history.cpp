#include "raft/kv/kv_history.hpp"

#include <phoenix/config.hpp>

#include <algorithm>
#include <iterator>
#include <utility>

namespace phoenix::replication::raft {

void kv_history::append(const kv_change& change) {
    if (chunks_.empty() || chunks_.back().bytes.size() > chunk_bytes_) [[unlikely]] {
        add_chunk();
    }
    chunk& last = chunks_.back();
    last.last = change.revision;
    last.bytes.write_byte(static_cast<std::uint8_t>(change.kind));
    last.bytes.write_varint(change.revision.value);
    last.bytes.write_string(change.key);
    last.bytes.write_string(change.value);
    end_ = last.begin + last.bytes.size();
}

void kv_history::add_chunk() {
    crdt::byte_writer spare;
    while (end_ - begin_ > bytes_max_) {
        chunk& oldest = chunks_.front();
        forgotten_ = oldest.last;
        begin_ += oldest.bytes.size();
        // The memory of a large value is not reused, or all chunks could grow to that size.
        if (oldest.bytes.capacity() <= 4 * chunk_bytes_) {
            spare = std::move(oldest.bytes);
        }
        chunks_.pop_front();
    }
    spare.clear();
    chunks_.push_back({end_, {}, std::move(spare)});
}

void kv_history::clear(log_index revision) noexcept {
    chunks_.clear();
    begin_ = end_;
    forgotten_ = revision;
}

std::uint64_t kv_history::seek(log_index revision) const noexcept {
    const auto found = std::ranges::lower_bound(chunks_, revision, {}, &chunk::last);
    return found != chunks_.end() ? found->begin : end_;
}

kv_change kv_history::read(std::uint64_t& position) const {
    PHOENIX_ASSERT(begin_ <= position && position < end_, "only a change that is kept is read", position,
                   begin_, end_);
    const chunk& found = *std::prev(std::ranges::upper_bound(chunks_, position, {}, &chunk::begin));
    crdt::byte_reader in(found.bytes.since(position - found.begin));
    const kv_change change{static_cast<change_kind>(in.read_byte()), log_index(in.read_varint()),
                           in.read_string(), in.read_string()};
    position += in.position();
    return change;
}

} // namespace phoenix::replication::raft
