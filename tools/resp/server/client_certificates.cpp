#include <resp/server/client_certificates.hpp>

#include <phoenix/net/sleep.hpp>
#include <phoenix/net/turn_budget.hpp>

#include <optional>
#include <utility>

namespace resp {

namespace net = phoenix::net;

client_certificates::entry::entry(client_certificates& owner, const net::tls_stream& peer,
                                  std::uint64_t generation, on_refusal refuse)
    : owner_(owner), peer_(peer), number_(++owner.added_), refuse_(std::move(refuse)),
      generation_(generation), verified_at_(owner.loop_.now()) {
    if (const std::optional<net::tls_certificate> certificate = peer.session().peer) {
        expires_ = certificate->expires;
        owner_.entries_.emplace(number_, this);
    }
}

net::task<> client_certificates::watch() {
    constexpr std::chrono::seconds check_interval(1);
    constexpr std::chrono::minutes verification_interval(10);
    for (;;) {
        co_await net::sleep_for(check_interval);
        // In seconds, since a certificate may last until the year 9999, which nanoseconds cannot express.
        const auto wall_now = std::chrono::floor<std::chrono::seconds>(loop_.wall_now());
        const net::monotonic_time now = loop_.now();
        for (auto next = entries_.begin(); next != entries_.end();) {
            const auto [number, client] = *next++;
            if (client->generation_ != context_.generation() || wall_now >= client->expires_ ||
                now - client->verified_at_ >= verification_interval) {
                verify(*client);
                // Signatures are slow to check, so clients are served in between. Some of them may leave.
                co_await net::next_turn();
                next = entries_.upper_bound(number);
            }
        }
    }
}

void client_certificates::verify(entry& client) {
    client.generation_ = context_.generation();
    client.verified_at_ = loop_.now();
    try {
        client.peer_.verify_peer(context_);
    } catch (const std::system_error& e) {
        entries_.erase(client.number_);
        client.refuse_(e);
    }
}

} // namespace resp
