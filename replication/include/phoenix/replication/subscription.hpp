// The handle of a callback, which is called until the handle is destroyed.
#pragma once

#include <memory>
#include <utility>

namespace phoenix::replication {

/// A registered callback. Destruction ends the subscription. May outlive the callback_list.
class [[nodiscard]] subscription {
public:
    subscription() = default;

    /// Owns `callback`. The source of the notifications must keep only weak references to it.
    explicit subscription(std::shared_ptr<void> callback) noexcept : callback_(std::move(callback)) {}

    [[nodiscard]] bool is_active() const noexcept { return callback_ != nullptr; }

    void end() noexcept { callback_.reset(); }

private:
    std::shared_ptr<void> callback_;
};

} // namespace phoenix::replication
