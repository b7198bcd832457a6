#include <resp/server/linger.hpp>

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/result.hpp>

#include <resp/protocol/timeout.hpp>

#include <chrono>
#include <cstddef>

namespace resp {

net::task<bool> discard_input(net::any_stream& peer, const std::uint64_t& sent_bytes) {
    // The longest time without a byte in either direction, and the longest time since the last byte was sent.
    constexpr net::nanoseconds silence_max = std::chrono::seconds(5);
    constexpr net::nanoseconds total_max = std::chrono::seconds(60);
    // Lets a client finish sending a value that this server refuses but Redis would accept (up to 512 MiB).
    constexpr std::size_t bytes_max = std::size_t{1} << 30;
    net::loop& here = co_await net::this_loop();
    net::monotonic_time began = here.now();
    std::uint64_t sent_before = sent_bytes;
    std::size_t discarded = 0;
    while (discarded < bytes_max && here.now() - began < total_max) {
        const auto input = co_await try_within(peer.read_some(), silence_max);
        if (input && input->empty()) {
            co_return true;
        }
        if (sent_bytes != sent_before) {
            sent_before = sent_bytes;
            began = here.now();
        } else if (!input) {
            break;
        }
        discarded += input ? input->size() : 0;
    }
    co_return false;
}

net::task<> send_close_notify(net::any_stream& peer) {
    constexpr net::nanoseconds patience = std::chrono::milliseconds(100);
    [[maybe_unused]] const net::result<> sent =
        co_await net::as_result(net::with_deadline(peer.shutdown_send(), patience));
}

} // namespace resp
