// The credentials and options that TLS connections share, for clients and servers alike, and the errors of TLS.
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

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>
#include <type_traits>
#include <vector>

namespace phoenix::net {

// --- Options.

enum class tls_version : std::uint8_t { v1_2, v1_3 };

enum class tls_client_certificates : std::uint8_t {
    required, ///< each client needs a valid certificate
    optional, ///< a client needs no certificate, but an invalid one is refused
    ignored,  ///< the server asks for none
};

/// Options of TLS. The defaults are strict: TLS 1.3, and certificates on both sides.
///
///   tls_options options;
///   options.client_certificates = tls_client_certificates::ignored;
///   options.protocols = {"h2", "http/1.1"};
struct tls_options {
    /// With TLS 1.2, only ciphers with forward secrecy and authenticated encryption are used.
    tls_version oldest_version = tls_version::v1_3;
    /// Applies to servers. A client always checks its server's certificate.
    tls_client_certificates client_certificates = tls_client_certificates::required;
    /// Application protocols (ALPN, RFC 7301) of 1 to 255 bytes each, the preferred one first. A server refuses a
    /// client that offers only others. If either side names none, none is selected: see tls_session::protocol.
    std::vector<std::string> protocols = {};
    /// Lets a client that connects again skip the certificates, for two hours after a full handshake. Early data
    /// (0-RTT) is never used.
    bool resumes_sessions = true;
    /// If false, a connection may end between two records without close_notify: a read takes that for a clean end, and
    /// a destroyed stream does not reset its connection. Anybody on the network can then cut the data short, so the
    /// protocol itself must show in both directions whether a message is complete.
    bool requires_close_notify = true;
    /// 1 ms to 1 h.
    std::chrono::milliseconds handshake_timeout{10'000};
    /// With TLS 1.3, the key for sending is replaced after this many records; 32 to 2^24. RFC 8446, section 5.5, limits
    /// an AES-GCM key to 2^24.5 records.
    std::uint32_t records_per_key = std::uint32_t{1} << 23;

    /// Throws errc::invalid_options with the field, its value and the accepted values.
    void validate() const;
};

// --- Credentials: certificates and keys as texts in the PEM format, and the files that hold them.
//
//   tls_files files;
//   files.identities = {{"node.crt", "node.key"}};
//   files.authorities = "authority.crt";
//   const tls_credentials credentials = co_await read_credentials(files);

struct tls_identity {
    /// This side's certificate, followed by the intermediate certificates.
    std::string certificates;
    /// The private key of the first certificate. It must not be encrypted.
    std::string key;

    friend bool operator==(const tls_identity&, const tls_identity&) = default;
};

struct tls_credentials {
    /// A server presents the first identity that matches the name for which the client asks (SNI), or else the first of
    /// all. A client presents the first one, if the server asks for a certificate.
    std::vector<tls_identity> identities = {};
    /// The authorities that are trusted to issue the certificates of peers. An intermediate one needs no root. The
    /// system's store is not used.
    std::string authorities = {};
    /// Certificate revocation lists. An issuer without a list here has revoked nothing. Delta lists and indirect
    /// lists are refused.
    std::string revocations = {};

    friend bool operator==(const tls_credentials&, const tls_credentials&) = default;
};

/// The paths of the parts of tls_credentials. An empty path stands for an empty text.
struct tls_files {
    struct identity {
        std::string certificates;
        std::string key;
    };

    std::vector<identity> identities = {};
    std::string authorities = {};
    std::string revocations = {};
};

/// Throws the errors of net::file, and tls_errc::invalid_credentials if a file is empty or exceeds 16 MiB. tls_context
/// checks the contents.
[[nodiscard]] task<tls_credentials> read_credentials(tls_files from);

/// Throws tls_errc::invalid_credentials if, at the time `when`,
/// - a certificate in the chain of an identity has expired or is not valid yet, or this is true of all authorities;
/// - an issuer has revocation lists for a scope, but none of them is current;
/// - lists bear the name of an authority or of an intermediate certificate, but none has its signature.
///
/// Defects that `present` already has are ignored, so that they do not block a renewal.
void verify_credentials(const tls_credentials& credentials, wall_time when,
                        const tls_credentials& present = {});

// --- Sessions.

/// A certificate that was verified. Authorize a peer by one kind of name only: an authority may be restricted in the
/// DNS names that it certifies, and yet be free to certify any URI.
struct tls_certificate {
    /// In the form of RFC 4514, such as "CN=node 1,O=Example".
    std::string subject;
    /// The subject's alternative names. DNS names are in lower case, and may be wildcards.
    std::vector<std::string> dns_names = {};
    std::vector<std::string> uris = {};
    std::vector<std::string> addresses = {};
    std::chrono::sys_seconds expires = {};

    /// `name` must be in lower case. A wildcard matches only itself.
    [[nodiscard]] bool has_dns_name(std::string_view name) const noexcept {
        return std::ranges::contains(dns_names, name);
    }
};

/// The outcome of a TLS handshake.
///
///   const tls_session agreed = peer.session();
///   if (agreed.peer && agreed.peer->has_dns_name("billing.example")) { ... }
struct tls_session {
    tls_version version = tls_version::v1_3;
    /// The standard name, such as "TLS_AES_256_GCM_SHA384".
    std::string cipher;
    /// The application protocol (ALPN); empty if none was selected.
    std::string protocol;
    /// The name for which the client has asked (SNI); empty if it has sent none.
    std::string server_name;
    bool is_resumed = false;
    /// Empty on a server whose client has presented no certificate.
    std::optional<tls_certificate> peer;
};

// --- Errors. They are thrown as std::system_error, like those of net/error.hpp.
//
//   try {
//       tls_stream peer = co_await tls_stream::connect(std::move(socket), context, "db.example");
//   } catch (const std::system_error& e) {
//       if (e.code() == tls_errc::certificate_expired) { alert(e.what()); }
//   }
//
// retry_advice() is `later` for errors that the network can cause, and `never` for the others.

enum class tls_errc : int {
    invalid_credentials = 1,   ///< this side's certificates, keys or revocation lists cannot be used
    certificate_missing,       ///< the client has sent no certificate
    certificate_untrusted,     ///< no trusted authority has issued the peer's certificate for this purpose
    certificate_self_signed,   ///< the peer has signed its own certificate
    certificate_expired,       ///< by this loop's wall clock
    certificate_not_yet_valid, ///< by this loop's wall clock
    certificate_revoked,       ///< a revocation list names the peer's certificate, or that of its issuer
    revocations_unusable, ///< the issuer's revocation list has expired, is partial, or has another key's signature
    wrong_name,           ///< the server's certificate is for other names
    unsupported_version, ///< the peer offers only versions below tls_options::oldest_version
    no_common_cipher,    ///< there is no cipher, group or signature that both sides accept
    no_common_protocol,  ///< the client offers none of tls_options::protocols
    not_tls,             ///< the peer's first bytes are not TLS
    refused_by_peer,     ///< the peer has sent a fatal alert, which the message names
    handshake_timed_out, ///< equals std::errc::timed_out
    corrupt_record,      ///< bytes were changed, dropped, repeated or reordered on their way
    truncated,           ///< the connection has ended without close_notify, so data may be missing
    protocol_violation,  ///< any other fault of the peer
};

[[nodiscard]] const std::error_category& tls_category() noexcept;

[[nodiscard]] inline std::error_code make_error_code(tls_errc e) noexcept {
    return {static_cast<int>(e), tls_category()};
}

} // namespace phoenix::net

template <>
struct std::is_error_code_enum<phoenix::net::tls_errc> : std::true_type {};

namespace phoenix::net {

// --- The context.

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

    /// Reads the files at intervals, and calls replace() if they have changed and pass verify_credentials(). Logs each
    /// change, and each error; after an error, the present credentials stay. Runs until it is cancelled. The context
    /// must outlive the task.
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
