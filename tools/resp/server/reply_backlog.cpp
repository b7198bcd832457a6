#include <resp/server/reply_backlog.hpp>

#include <phoenix/config.hpp>

#include <algorithm>
#include <cstring>
#include <iterator>
#include <new>
#include <utility>

#include <sys/mman.h>

namespace resp {

backlog_pool::~backlog_pool() {
    PHOENIX_ASSERT(all_.empty() && bytes_ == 0, "a backlog outlived its pool");
}

bool backlog_pool::is_full_without(const reply_backlog& one) const noexcept {
    return bytes_ - (one.is_in_pool() ? one.bytes() : 0) > bytes_max_;
}

reply_backlog& backlog_pool::largest() const noexcept {
    PHOENIX_ASSERT(!all_.empty(), "expected a backlog in the pool");
    return **std::ranges::max_element(all_, {}, [](const reply_backlog* each) { return each->bytes(); });
}

void reply_backlog::unmap::operator()(char* block) const noexcept {
    ::munmap(block, block_bytes);
}

void reply_backlog::leave_pool() noexcept {
    if (backlog_pool* const left = std::exchange(pool_, nullptr)) {
        left->bytes_ -= bytes_;
        left->mapped_bytes_ -= mapped_bytes_;
        left->all_.erase(index_);
    }
    // The memory is needed at once: a publisher may fill the pool again before this backlog is destroyed.
    if (is_value_next()) {
        values_.erase(std::next(values_.begin()), values_.end());
        blocks_.clear();
        begin_ = copied_ = 0;
        set_bytes(values_.front().bytes.size() - values_.front().sent);
    } else if (!empty()) {
        copied_ = front().size();
        values_.clear();
        blocks_.erase(std::next(blocks_.begin()), blocks_.end());
        set_bytes(copied_);
    }
}

void reply_backlog::set_bytes(std::size_t bytes) noexcept {
    if (pool_ != nullptr) {
        pool_->bytes_ = pool_->bytes_ - bytes_ + bytes;
        pool_->mapped_bytes_ = pool_->mapped_bytes_ - mapped_bytes_ + begin_ + copied_;
    }
    mapped_bytes_ = begin_ + copied_;
    bytes_ = bytes;
}

void reply_backlog::push(std::string_view replies) {
    while (!replies.empty()) {
        const std::size_t end = begin_ + copied_;
        if (end == blocks_.size() * block_bytes) {
            void* const memory =
                ::mmap(nullptr, block_bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
            if (memory == MAP_FAILED) {
                throw std::bad_alloc();
            }
            std::unique_ptr<char, unmap> added(static_cast<char*>(memory));
            blocks_.push_back(std::move(added));
        }
        const std::size_t used = end % block_bytes;
        const std::size_t size = std::min(replies.size(), block_bytes - used);
        std::memcpy(blocks_.back().get() + used, replies.data(), size);
        replies.remove_prefix(size);
        copied_ += size;
        set_bytes(bytes_ + size);
    }
}

void reply_backlog::push(std::string_view replies,
                         std::span<const phoenix::crdt::byte_rope::insertion> values) {
    std::size_t from = 0;
    for (const auto& [at, value] : values) {
        push(replies.substr(from, at - from));
        from = at;
        values_.push_back({popped_ + copied_, value});
        set_bytes(bytes_ + value.size());
    }
    push(replies.substr(from));
}

std::string_view reply_backlog::front() const noexcept {
    PHOENIX_ASSERT(!empty(), "expected a backlog that is not empty");
    if (is_value_next()) {
        return values_.front().bytes.text().substr(values_.front().sent, block_bytes);
    }
    const std::size_t before_value = values_.empty() ? copied_ : values_.front().after - popped_;
    return {blocks_.front().get() + begin_, std::min(before_value, block_bytes - begin_)};
}

void reply_backlog::pop(std::size_t bytes) noexcept {
    PHOENIX_ASSERT(bytes <= front().size(), "expected to drop no more than front() has");
    if (is_value_next()) {
        shared_value& value = values_.front();
        value.sent += bytes;
        if (value.sent == value.bytes.size()) {
            values_.pop_front();
        }
    } else {
        begin_ += bytes;
        copied_ -= bytes;
        popped_ += bytes;
        if (begin_ == block_bytes || copied_ == 0) {
            blocks_.pop_front();
            begin_ = 0;
        }
    }
    set_bytes(bytes_ - bytes);
}

} // namespace resp
