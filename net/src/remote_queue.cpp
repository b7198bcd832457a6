#include <phoenix/net/detail/remote_queue.hpp>

#include <phoenix/net/loop.hpp>

namespace phoenix::net::detail {

bool remote_queue::push(runnable& item) noexcept {
    const std::lock_guard lock(mutex_);
    if (loop_ == nullptr) {
        return false;
    }
    if (loop_->on_own_thread()) {
        loop_->make_ready(item);
    } else {
        items_.push(item);
        has_items_.store(true);
        loop_->wake_if_sleeping();
    }
    return true;
}

void remote_queue::move_to(run_queue& target) noexcept {
    const std::lock_guard lock(mutex_);
    has_items_.store(false);
    while (!items_.empty()) {
        target.push(items_.pop());
    }
}

void remote_queue::close() noexcept {
    const std::lock_guard lock(mutex_);
    loop_ = nullptr;
}

} // namespace phoenix::net::detail
