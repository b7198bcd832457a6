#include <peer/server/linger.hpp>

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>

#include <optional>
#include <system_error>

namespace resp {

namespace {

/// Reads and drops some input. Returns its size, 0 if no input arrives within `silence`, or nullopt at end of stream.
net::task<std::optional<std::size_t>> discard_some(client_stream& peer, net::nanoseconds silence) {
    try {
        const auto data = co_await net::with_deadline(peer.read_some(), silence);
        if (data.empty()) {
            co_return std::nullopt;
        }
        co_return data.size();
    } catch (const std::system_error& e) {
        if (e.code() != net::errc::timed_out) {
            throw;
        }
    }
    co_return 0;
}

} // namespace

net::task<bool> discard_input(client_stream& peer, linger setting, const std::uint64_t& sent_bytes) {
    net::loop& here = co_await net::this_loop();
    net::monotonic_time began = here.now();
    std::uint64_t sent_before = sent_bytes;
    std::size_t discarded = 0;
    while (discarded < setting.bytes && here.now() - began < setting.total) {
        const auto input = co_await discard_some(peer, setting.silence);
        if (!input) {
            co_return true;
        }
        if (sent_bytes != sent_before) {
            sent_before = sent_bytes;
            began = here.now();
        } else if (*input == 0) {
            break;
        }
        discarded += *input;
    }
    co_return false;
}

} // namespace resp
