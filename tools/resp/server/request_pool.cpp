#include <resp/server/request_pool.hpp>

#include <resp/protocol/scope_guard.hpp>

#include <algorithm>
#include <chrono>
#include <utility>

namespace resp {

bool request_pool::reservation::try_resize(std::size_t bytes) noexcept {
    const std::size_t total = pool_.bytes_ - bytes_ + bytes;
    if (pool_.exceeding_ == nullptr) {
        if (total > pool_.bytes_max_) {
            if (pool_.has_waiting() && pool_.waiting_.front() != this) {
                return false;
            }
            pool_.exceeding_ = this;
        }
    } else if (pool_.exceeding_ != this && total - pool_.exceeding_->bytes_ > pool_.bytes_max_) {
        return false;
    }
    pool_.bytes_ = total;
    bytes_ = bytes;
    return true;
}

net::task<> request_pool::reservation::resize(std::size_t bytes) {
    const auto place = pool_.waiting_.insert(pool_.waiting_.end(), this);
    const scope_guard leave([this, place] {
        pool_.waiting_.erase(place);
        pool_.stalls_ = pool_.has_waiting() ? pool_.stalls_ : 0;
        if (pool_.exceeding_ == nullptr) {
            pool_.wake_waiting(); // another client may be the first now
        }
    });
    while (!try_resize(bytes)) {
        co_await pool_.has_changed_.wait();
    }
}

void request_pool::reservation::release() noexcept {
    if (bytes_ > 0) {
        pool_.bytes_ -= std::exchange(bytes_, 0);
        pool_.exceeding_ = pool_.exceeding_ != this ? pool_.exceeding_ : nullptr;
        pool_.wake_waiting();
    }
}

net::nanoseconds request_pool::patience() const noexcept {
    constexpr net::nanoseconds longest = std::chrono::seconds(2);
    constexpr std::size_t halvings_max = 3;
    return longest / (1 << std::min(stalls_, halvings_max));
}

void request_pool::wake_waiting() noexcept {
    has_changed_.set();
    has_changed_.reset();
}

} // namespace resp
