// Owns and waits for descriptors that Phoenix has not opened: pipes, terminals, inotify, or the socket of a C library.
//
//   while (PQisBusy(database)) {
//       co_await readable(PQsocket(database));
//       PQconsumeInput(database);
//   }
//
// The waits are level-triggered, like poll(2): they end while the condition holds, and also at the end of the input or
// after an error, which the next read or write reports. They transfer no data and change none of the descriptor's
// flags. Any number of tasks may wait for one descriptor. It must stay open until their waits have ended.
//
// A wait does not guarantee that the next call does not block: another reader may come first, and a large write may
// not fit. Set O_NONBLOCK where that matters. Regular files always count as ready; use file.hpp for them.
//
// Both waits throw errc::canceled, EBADF if the descriptor is not open, and errc::not_supported in a simulation.
#pragma once

#include <phoenix/net/task.hpp>

#include <utility>

namespace phoenix::net {

/// A file descriptor that is closed when its owner is destroyed.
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

[[nodiscard]] task<> readable(int descriptor);
[[nodiscard]] task<> writable(int descriptor);

} // namespace phoenix::net
