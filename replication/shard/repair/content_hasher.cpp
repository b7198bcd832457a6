#include <phoenix/replication/shard/repair/content_hasher.hpp>

#include <span>
#include <utility>

namespace phoenix::replication {

content_hasher::content_hasher(const stored_object& object, const object_hash& function,
                               crdt::byte_rope content)
    : index_(object.index()), changed_(object.changed()), hash_(function), content_(std::move(content)) {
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
            crdt::byte_writer out(crdt::large_strings::shared);
            content_ = object.slice(cursor_)->write_content(out) ? out.split_off() : crdt::byte_rope();
            offset_ = 0;
            work += cursor_.count * bytes_an_entry;
            cursor_.adapt(content_.size());
        }
    }
    return work;
}

} // namespace phoenix::replication
