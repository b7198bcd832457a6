#include "raft/kv/kv_history.hpp"

#include <phoenix/config.hpp>

#include <algorithm>
#include <cstring>
#include <iterator>
#include <utility>

namespace phoenix::replication::raft {

namespace {

/// Followed by the key and the value. Every member writes one for every change, and varints are too slow for that.
struct kv_change_head {
    std::uint64_t revision;
    std::uint32_t value_size;
    std::uint32_t key_size;
    change_kind kind;
};

} // namespace

void kv_history::append(const kv_change& change) {
    const std::size_t size = sizeof(kv_change_head) + change.key.size() + change.value.size();
    if (room_ < size) [[unlikely]] {
        add_chunk(size);
    }
    chunk& last = chunks_.back();
    last.last = change.revision;
    const kv_change_head head{change.revision.value, static_cast<std::uint32_t>(change.value.size()),
                              static_cast<std::uint32_t>(change.key.size()), change.kind};
    char* const out = last.bytes.data() + (end_ - last.begin);
    std::memcpy(out, &head, sizeof(head));
    std::ranges::copy(change.value, std::ranges::copy(change.key, out + sizeof(head)).out);
    end_ += size;
    room_ -= size;
}

void kv_history::add_chunk(std::size_t size) {
    size = std::max(size, chunk_bytes_);
    std::vector<char> bytes;
    room_ = 0;
    while (!chunks_.empty() && kept_bytes_ + size > bytes_max_) {
        chunk& oldest = chunks_.front();
        forgotten_ = oldest.last;
        kept_bytes_ -= oldest.bytes.size();
        if (oldest.bytes.size() == size) {
            bytes = std::move(oldest.bytes);
        }
        chunks_.pop_front();
        begin_ = chunks_.empty() ? end_ : chunks_.front().begin;
    }
    bytes.resize(size);
    chunks_.push_back({end_, {}, std::move(bytes)});
    kept_bytes_ += size;
    room_ = size;
}

void kv_history::clear(log_index revision) noexcept {
    chunks_.clear();
    kept_bytes_ = room_ = 0;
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
    const char* const in = found.bytes.data() + (position - found.begin);
    kv_change_head head{};
    std::memcpy(&head, in, sizeof(head));
    const std::string_view key(in + sizeof(head), head.key_size);
    position += sizeof(head) + key.size() + head.value_size;
    return {head.kind, log_index(head.revision), key,
            std::string_view(key.data() + key.size(), head.value_size)};
}

} // namespace phoenix::replication::raft
