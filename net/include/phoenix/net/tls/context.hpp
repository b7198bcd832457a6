// The credentials and options that TLS connections share, for clients and servers alike.
//
//   const tls_credentials credentials = co_await read_credentials(files);
//   tls_context context(credentials);
//   children.spawn(context.watch(files, 10s));          // picks up renewed certificates
//   tls_stream peer = co_await tls_stream::accept(std::move(socket), context);
//
// Use a context on one loop only. Its streams may outlive it.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/net/tls/credentials.hpp>
#include <phoenix/net/tls/options.hpp>
#include <phoenix/net/tls/session.hpp>

#include <cstdint>
#include <memory>

namespace phoenix::net {

namespace detail {
class tls_setup;
}

enum class tls_role : std::uint8_t { server, client };

class tls_context {
public:
    /// Throws errc::invalid_options, or tls_errc::invalid_credentials with the part that is wrong.
    explicit tls_context(const tls_credentials& credentials, const tls_options& options = {});

    tls_context(const tls_context&) = delete;
    tls_context& operator=(const tls_context&) = delete;

    /// Uses other credentials for later handshakes, which resume no earlier session. Open streams continue, even if the
    /// new credentials revoke their peers. Throws like the constructor, and then changes nothing.
    void replace(const tls_credentials& credentials);

    /// The number of times that the credentials were replaced. If it grows, call tls_stream::verify_peer().
    [[nodiscard]] std::uint64_t generation() const noexcept { return generation_; }

    /// Reads the files at intervals, and calls replace() if they have changed and pass verify_credentials(). Logs each change,
    /// and each error; after an error, the present credentials stay. Runs until it is cancelled. The context must
    /// outlive the task.
    [[nodiscard]] task<> watch(tls_files files, nanoseconds interval);

    /// Returns the certificate of the first identity. Throws errc::invalid_options if there is none.
    [[nodiscard]] tls_certificate certificate() const;

    /// Throws like a handshake if a peer with the same authorities and revocations would refuse the first identity at
    /// the time `when`, in the given role. The second form checks both roles.
    void verify_identity(wall_time when, tls_role role) const;
    void verify_identity(wall_time when) const;

    /// For tls_stream.
    [[nodiscard]] const std::shared_ptr<detail::tls_setup>& setup() const noexcept { return setup_; }

private:
    std::shared_ptr<detail::tls_setup> setup_;
    std::uint64_t generation_ = 0;
};

} // namespace phoenix::net
