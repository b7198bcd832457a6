#include <peer/server/linger.hpp>

#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>

#include <peer/protocol/timeout.hpp>

namespace resp {

net::task<bool> discard_input(client_stream& peer, linger limits, const std::uint64_t& sent_bytes) {
    net::loop& here = co_await net::this_loop();
    net::monotonic_time began = here.now();
    std::uint64_t sent_before = sent_bytes;
    std::size_t discarded = 0;
    while (discarded < limits.bytes && here.now() - began < limits.total) {
        const auto input = co_await try_within(peer.read_some(), limits.silence);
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

} // namespace resp
