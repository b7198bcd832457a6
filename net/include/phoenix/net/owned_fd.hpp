// A file descriptor that is closed when its owner is destroyed.
#pragma once

#include <utility>

namespace phoenix::net {

class owned_fd {
public:
    owned_fd() noexcept = default;

    explicit owned_fd(int fd) noexcept : fd_(fd) {}

    owned_fd(owned_fd&& other) noexcept : fd_(other.release()) {}

    owned_fd& operator=(owned_fd&& other) noexcept {
        if (this != &other) {
            reset();
            fd_ = other.release();
        }
        return *this;
    }

    ~owned_fd() { reset(); }

    /// -1 if empty.
    [[nodiscard]] int get() const noexcept { return fd_; }

    explicit operator bool() const noexcept { return fd_ >= 0; }

    /// Returns the descriptor, which the caller must close.
    [[nodiscard]] int release() noexcept { return std::exchange(fd_, -1); }

    void reset() noexcept;

private:
    int fd_ = -1;
};

} // namespace phoenix::net
