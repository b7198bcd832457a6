// The memory for large requests that are still arriving, and for large MULTI blocks.
//
//   request_pool::reservation room(pool);
//   if (!room.try_resize(bytes)) {
//       co_await room.resize(bytes);                // the client's bytes wait in its socket meanwhile
//   }
//   room.release();                                 // the request was executed
//
// A request does not announce its total size, so the pool can fill up with requests that all need more. One client at a
// time may therefore exceed the pool. Clients get this right in the order in which they began to wait, and so none
// waits for ever. Not thread-safe.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/task.hpp>

#include <cstddef>
#include <list>

namespace resp {

namespace net = phoenix::net;

class request_pool {
public:
    /// The part of one client. The pool must outlive it.
    class reservation {
    public:
        explicit reservation(request_pool& pool) noexcept : pool_(pool) {}

        reservation(const reservation&) = delete;
        reservation& operator=(const reservation&) = delete;

        ~reservation() { release(); }

        [[nodiscard]] std::size_t bytes() const noexcept { return bytes_; }

        /// Returns false, and changes nothing, if the client has to wait.
        [[nodiscard]] bool try_resize(std::size_t bytes) noexcept;

        [[nodiscard]] net::task<> resize(std::size_t bytes);

        void release() noexcept;

    private:
        request_pool& pool_;
        std::size_t bytes_ = 0;
    };

    explicit request_pool(std::size_t bytes_max) noexcept : bytes_max_(bytes_max) {}

    void set_limit(std::size_t bytes_max) noexcept {
        bytes_max_ = bytes_max;
        wake_waiting();
    }

    /// The sum of all reservations.
    [[nodiscard]] std::size_t bytes() const noexcept { return bytes_; }

    [[nodiscard]] bool has_waiting() const noexcept { return !waiting_.empty(); }

    /// The time after which a client without progress counts as stalled.
    [[nodiscard]] net::nanoseconds patience() const noexcept;

    /// Shortens patience() until nobody waits. A waiting client can be seen to stall only once it is served, so each
    /// stalled client in the line would otherwise cost the others the full time.
    void count_stall() noexcept { stalls_ += has_waiting() ? 1 : 0; }

private:
    void wake_waiting() noexcept;

    std::size_t bytes_max_;
    /// At most `bytes_max_`, without the reservation `exceeding_`, unless that limit was just lowered.
    std::size_t bytes_ = 0;
    const reservation* exceeding_ = nullptr;
    /// In the order of arrival.
    std::list<const reservation*> waiting_;
    net::event has_changed_;
    std::size_t stalls_ = 0;
};

} // namespace resp
