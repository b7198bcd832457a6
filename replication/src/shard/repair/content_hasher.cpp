#include "shard/repair/content_hasher.hpp"

#include <bit>
#include <span>
#include <utility>

namespace phoenix::replication {

content_hasher::content_hasher(const stored_object& object, const object_hash& function,
                               crdt::byte_rope content)
    : function_(&function), index_(object.index()), changed_(object.changed()), hash_(function),
      content_(std::move(content)) {
    cursor_.is_done = content_.size() > 0;
}

std::size_t content_hasher::advance(const stored_object& object, std::size_t bytes) {
    constexpr std::size_t bytes_an_entry = 64;
    std::size_t work = 0;
    while (work < bytes && !is_done()) {
        if (offset_ < content_.size()) {
            const std::span<const std::byte> next = content_.piece(offset_, bytes - work);
            hash_.add(next);
            offset_ += next.size();
            bytes_ += next.size();
            work += next.size();
        } else if (object.changed() != changed_) {
            is_interrupted_ = cursor_.is_done = true;
        } else {
            work += cursor_.count * bytes_an_entry;
            work += take_slice(object);
        }
    }
    return work;
}

std::size_t content_hasher::take_slice(const stored_object& object) {
    const std::unique_ptr<unpacked_object> slice = object.slice(cursor_);
    const bool is_scanning = cursor_.scan_position != 0;
    crdt::byte_writer out(crdt::large_strings::shared);
    content_ = !is_scanning && slice->write_content(out) ? out.split_off() : crdt::byte_rope();
    offset_ = 0;
    std::size_t bytes = 0;
    for (const std::vector<std::byte>& entry : std::exchange(cursor_.entries, {})) {
        auto words = std::bit_cast<std::array<std::uint64_t, 4>>((*function_)(entry));
        for (std::size_t at = 0; sum_ && at < words.size(); ++at) {
            words[at] += (*sum_)[at];
        }
        sum_ = words;
        bytes += entry.size();
    }
    bytes_ += bytes;
    cursor_.adapt(content_.size() + bytes);
    if (sum_ && !is_scanning) {
        hash_.add(std::as_bytes(std::span(*sum_)));
        sum_.reset();
        // The steps of a scan differ between nodes, and must not affect later slices.
        cursor_.count = crdt::slice_cursor::first_count;
    }
    return bytes;
}

} // namespace phoenix::replication
