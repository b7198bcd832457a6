// Ends the connections of clients whose certificates a new handshake would refuse.
//
//   client_certificates certificates(here, context);
//   children.spawn(certificates.watch());
//   const client_certificates::entry watched(certificates, peer, generation, disconnect);
//
// A certificate is verified again soon after it expires or the credentials are replaced. It is also verified
// every ten minutes, since its issuer's certificate or revocation list may expire. Not thread-safe.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/net/tls/context.hpp>
#include <phoenix/net/tls/stream.hpp>

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <system_error>

namespace resp {

class client_certificates {
public:
    /// One watched connection. The stream and the watch must outlive it.
    class entry {
    public:
        /// Called at most once. Must not destroy an entry before it returns.
        using on_refusal = std::function<void(const std::system_error& why)>;

        /// `generation` is that of the context when the handshake began. A client without a certificate is not watched.
        entry(client_certificates& owner, const phoenix::net::tls_stream& peer, std::uint64_t generation,
              on_refusal refuse);

        entry(const entry&) = delete;
        entry& operator=(const entry&) = delete;

        ~entry() { owner_.entries_.erase(number_); }

    private:
        friend class client_certificates;

        client_certificates& owner_;
        const phoenix::net::tls_stream& peer_;
        const std::uint64_t number_;
        const on_refusal refuse_;
        std::chrono::sys_seconds expires_;
        /// The credentials and the time of the last verification.
        std::uint64_t generation_;
        phoenix::net::monotonic_time verified_at_;
    };

    /// The arguments must outlive this object. The context must not resume sessions: see tls_stream::verify_peer().
    client_certificates(phoenix::net::loop& here, const phoenix::net::tls_context& context) noexcept
        : loop_(here), context_(context) {}

    /// Runs until it is cancelled.
    [[nodiscard]] phoenix::net::task<> watch();

private:
    void verify(entry& client);

    phoenix::net::loop& loop_;
    const phoenix::net::tls_context& context_;
    std::map<std::uint64_t, entry*> entries_;
    std::uint64_t added_ = 0;
};

} // namespace resp
