// The waits of a loop for descriptors that it does not own (poll_op), in one epoll instance.
//
// The driver waits until that instance is readable, and then calls complete_ready(). A wait needs no descriptor of its
// own, and changes none of the flags of the one that it waits for.
#pragma once

#include <phoenix/net/driver.hpp>

#include <cstddef>
#include <cstdint>
#include <vector>

namespace phoenix::net::detail {

class poll_set {
public:
    /// The epoll instance must outlive this object.
    explicit poll_set(int epoll) noexcept : epoll_(epoll) {}

    [[nodiscard]] bool empty() const noexcept { return size_ == 0; }

    /// Returns the result of the operation if its descriptor is ready, or cannot be watched. Otherwise keeps the
    /// operation, and returns -EAGAIN.
    [[nodiscard]] int add(poll_op& operation) noexcept;

    /// Forgets an operation, which the caller must complete. Makes no system call: the descriptor may be closed
    /// already, and after a fork, the other process may need the registration.
    void remove(poll_op& operation) noexcept;

    /// Completes the operations whose descriptors are ready.
    void complete_ready(loop& owner) noexcept;

    /// Completes all operations with a negated errno.
    void fail_all(loop& owner, int result) noexcept;

private:
    struct watched {
        std::vector<poll_op*> waits;
        /// Counts the registrations. An earlier one may belong to another file that had the same descriptor.
        std::uint32_t generation = 0;
    };

    /// Asks for one event for the waits of a descriptor. Returns 0, or a negated errno.
    [[nodiscard]] int arm(int descriptor) noexcept;

    /// Completes the waits that have one of the `events`.
    void complete(loop& owner, watched& entry, std::uint32_t events, int result) noexcept;

    const int epoll_;
    /// Indexed by the descriptor.
    std::vector<watched> watched_;
    /// Number of waits, for all descriptors.
    std::size_t size_ = 0;
};

} // namespace phoenix::net::detail
