// The cryptographic part of a handshake: the protection of the link, the certificate, the proofs and the keys.
#include <phoenix/config.hpp>
#include <phoenix/replication/transport/handshake.hpp>
#include <phoenix/replication/transport/link_credentials.hpp>

#include <algorithm>
#include <string_view>

namespace phoenix::replication {

std::uint64_t handshake::hello_features() const noexcept {
    if (at_.channel != nullptr) {
        return options_.secret.empty() ? codec::hello_feature::no_secret : 0;
    }
    return options_.security.frames != frame_authentication::off ? codec::hello_feature::frame_authentication : 0;
}

void handshake::check_certificate(const codec::hello& theirs) const {
    if (lacks_tls()) {
        throw handshake_refused(close_reason::unprotected,
                                "expected TLS, found a connection without it: give the dialling node a "
                                "certificate, and make it prefer or require TLS");
    }
    if (at_.channel == nullptr) {
        return;
    }
    // The cluster in the hello is compared with this node's afterwards.
    const std::string claimed = certified_name(theirs.cluster, theirs.self.node);
    const std::vector<std::string>& found = at_.channel->peer_names;
    if (std::ranges::find(found, claimed) == found.end()) {
        throw handshake_refused(close_reason::wrong_certificate,
                                "expected the URI " + claimed +
                                    " among the certificate's alternative names, found " +
                                    describe_uris(found));
    }
}

void handshake::agree_on_protection(const codec::hello& theirs) {
    const std::string self = describe(options_.self.node);
    const std::string peer = describe(theirs.self.node);
    if (at_.channel != nullptr) {
        uses_secret_ = !options_.secret.empty() && (theirs.features & codec::hello_feature::no_secret) == 0;
        if (!uses_secret_ && !options_.secret.empty() && !options_.security.is_secret_optional) {
            throw handshake_refused(close_reason::unprotected,
                                    self + " requires the secret in addition to a certificate, and " + peer +
                                        " has none: give it the secret, or make the secret optional");
        }
        return;
    }
    authenticates_frames_ =
        (hello_features() & theirs.features & codec::hello_feature::frame_authentication) != 0;
    if (!authenticates_frames_ && options_.security.frames == frame_authentication::required) {
        throw handshake_refused(close_reason::unprotected, self + " requires authenticated frames, and " +
                                                               peer +
                                                               " does not offer them: turn them on there");
    }
}

std::string_view handshake::secret_at(std::size_t number) const {
    if (!uses_secret_) {
        return "";
    }
    return number == 0 ? options_.secret : options_.secret_fallbacks[number - 1];
}

bool handshake::accept_mac(const digest256& theirs) {
    if (side_ == side::dialer) {
        // The acceptor must make its proof with the same secret as the dialer.
        return equal_in_constant_time(theirs, mac_of(side::acceptor, secret_));
    }
    bool is_found = false;
    // All secrets are compared, so that timing does not reveal which one matched.
    for (std::size_t each = 0; each <= options_.secret_fallbacks.size(); ++each) {
        if (equal_in_constant_time(theirs, mac_of(side::dialer, each))) {
            secret_ = each;
            is_found = true;
        }
    }
    return is_found;
}

digest256 handshake::transcript() const {
    const std::span<const std::byte> dialers = (side_ == side::dialer ? hello_ : their_hello_).payload();
    const std::span<const std::byte> acceptors = (side_ == side::dialer ? their_hello_ : hello_).payload();
    if (at_.channel != nullptr) {
        return sha256({sha256({dialers}), sha256({acceptors}), at_.channel->binding});
    }
    return sha256({sha256({dialers}), sha256({acceptors})});
}

digest256 handshake::mac_of(side which, std::size_t secret) const {
    using namespace std::string_view_literals;
    // All labels include their final zero byte.
    return hmac_sha256(secret_at(secret),
                       which == side::dialer ? "phoenix dialer\0"sv : "phoenix acceptor\0"sv, transcript());
}

codec::frame handshake::proof_of(side which) const {
    return codec::encode(codec::proof{mac_of(which, secret_)}, options_.frames);
}

std::optional<record_keys> handshake::keys() const {
    PHOENIX_ASSERT(has_proved_ || is_authenticated(), "the keys depend on the secret that the proof uses",
                   expected_);
    if (!authenticates_frames_) {
        return std::nullopt;
    }
    using namespace std::string_view_literals;
    const digest256 both = transcript();
    const digest256 dialers = hmac_sha256(secret_at(secret_), "phoenix dialer records\0"sv, both);
    const digest256 acceptors = hmac_sha256(secret_at(secret_), "phoenix acceptor records\0"sv, both);
    return side_ == side::dialer ? record_keys{dialers, acceptors} : record_keys{acceptors, dialers};
}

} // namespace phoenix::replication
