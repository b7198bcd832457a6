#include "transport/handshake.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/type_registry.hpp>

#include "base/format_rules.hpp"
#include "base/options_check.hpp"
#include "transport/admission.hpp"
#include "transport/link_credentials.hpp"
#include "transport/mac.hpp"
#include "transport/secrets.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <ranges>
#include <string_view>
#include <utility>

namespace phoenix::replication {

namespace {

[[nodiscard]] bool waives_encryption(const security_options& options) noexcept {
    return options.encryption == link_encryption::off || options.frames == frame_authentication::off;
}

[[nodiscard]] link_protection records_between(std::uint64_t ours, std::uint64_t theirs) noexcept {
    namespace bits = codec::hello_feature;
    const std::uint64_t both = ours & theirs;
    if ((both & (bits::encryption | bits::waives_encryption)) == bits::encryption) {
        return link_protection::encrypted;
    }
    return (both & bits::frame_authentication) != 0 ? link_protection::authenticated : link_protection::none;
}

[[nodiscard]] std::string describe_versions(std::uint16_t lowest, std::uint16_t highest) {
    return std::to_string(lowest) + (lowest != highest ? fmt::format(" to {}", highest) : "");
}

} // namespace

void handshake_options::validate(const char* owner) const {
    const options_check expect(owner);
    frames.validate();
    expect(self.node != 0, "self.node", "at least 1");
    expect(self.incarnation != 0, "self.incarnation", "at least 1");
    expect(!cluster.empty() && cluster.size() <= frames.name_bytes_max, "cluster",
           "a name of 1 to 255 bytes");
    security.validate(owner);
    const bool needs_secret =
        security.tls != tls_mode::required || !secret.empty() || !secret_fallbacks.empty();
    expect(!needs_secret || secret.size() >= secret_bytes_min, "secret", "at least 16 bytes long");
    expect(std::ranges::all_of(secret_fallbacks,
                               [](const std::string& each) { return each.size() >= secret_bytes_min; }),
           "secret_fallbacks", "secrets of at least 16 bytes");
    expect(self.node == codec::client_node ||
               (!is_client_key(secret) && std::ranges::none_of(secret_fallbacks, is_client_key)),
           "secret", "the cluster's secret, since a client key admits only clients");
    expect(secret_fallbacks.size() <= secret_fallbacks_max, "secret_fallbacks", "at most 15 secrets");
    expect(compression_window_bytes >= codec::compression_window_min &&
               compression_window_bytes <= codec::compression_window_max,
           "compression_window_bytes", "4 KiB to 8 MiB");
    expect(window_bytes >= frames.frame_bytes_max, "window_bytes", "at least frames.frame_bytes_max");
    expect(std::ranges::adjacent_find(types, std::greater_equal<>(), &codec::type_entry::name) == types.end(),
           "types", "sorted by name, without duplicates");
}

handshake::handshake(side which, const handshake_options& options, const moment& at,
                     std::function<std::uint64_t(node_id)> highest_incarnation_of, admission admit)
    : side_(which), options_(options), at_(at), highest_incarnation_of_(std::move(highest_incarnation_of)),
      admit_(std::move(admit)),
      secret_(at.secret - 1 < options.secret_fallbacks.size() ? options.secret_fallbacks[at.secret - 1]
                                                              : options.secret) {
    options_.validate();
    codec::hello mine;
    mine.cluster = options_.cluster;
    mine.node = options_.self.node;
    mine.incarnation = options_.self.incarnation;
    mine.wall_us = at_.time_us;
    mine.nonce = at_.nonce;
    mine.features = hello_features();
    mine.list_id = at_.cluster_id;
    hello_ = codec::encode(mine, options_.frames);
    check_invariants();
}

std::vector<codec::frame> handshake::receive(const codec::frame& frame) {
    reaction answers = react(frame);
    if (const auto* const refusal = std::get_if<handshake_refused>(&answers)) {
        throw *refusal;
    }
    return std::get<0>(std::move(answers));
}

handshake::reaction handshake::react(const codec::frame& frame) {
    PHOENIX_ASSERT(!is_complete(), "a complete handshake receives no more frames", frame.kind());
    reaction answers = answer(frame);
    check_invariants();
    return answers;
}

void handshake::check_invariants() const {
    PHOENIX_ASSERT(expected_ == expected::hello || peer_.replica.node != options_.self.node,
                   "a handshake continues only with another node", peer_.replica.node, options_.self.node);
    PHOENIX_ASSERT(!has_proved_ || side_ == side::dialer || is_authenticated(),
                   "an acceptor proves itself only to a peer that has done so", side_, expected_);
}

handshake::reaction handshake::answer(const codec::frame& frame) {
    if (frame.kind() == codec::frame_kind::bye) {
        auto bye = codec::decode<codec::bye>(frame.payload(), options_.handshake_limits());
        if (!is_authenticated() || peer_.is_admin_client()) {
            // An unauthenticated peer or an admin client could invent an incarnation, so the value is ignored.
            bye.highest_incarnation = 0;
        }
        return handshake_refused(bye);
    }
    if (frame.kind() == codec::frame_kind::hello && expected_ == expected::hello) {
        return take_hello(frame);
    }
    if (frame.kind() == codec::frame_kind::proof && expected_ == expected::proof) {
        return take_proof(frame);
    }
    if (frame.kind() == codec::frame_kind::welcome && expected_ == expected::welcome) {
        return take_welcome(frame);
    }
    static constexpr std::string_view names[] = {"hello", "proof", "welcome", "nothing"};
    throw handshake_refused(close_reason::protocol_violation,
                            fmt::format("expected {}, found {}", names[static_cast<std::size_t>(expected_)],
                                        codec::to_string(frame.kind())));
}

handshake::reaction handshake::take_hello(const codec::frame& frame) {
    const auto theirs = codec::decode<codec::hello>(frame.payload(), options_.handshake_limits());
    peer_.replica = {node_id(theirs.node), theirs.incarnation};
    check_certificate(theirs);
    if (theirs.wire_min > codec::wire_version_max || theirs.wire_max < codec::wire_version_min) {
        const bool is_older = theirs.wire_max < codec::wire_version_min;
        throw handshake_refused(
            close_reason::wire_version,
            fmt::format("expected version {}, found {}: upgrade {}",
                        describe_versions(codec::wire_version_min, codec::wire_version_max),
                        describe_versions(theirs.wire_min, theirs.wire_max),
                        describe(is_older ? node_id(theirs.node) : options_.self.node)));
    }
    if (theirs.cluster != options_.cluster) {
        throw handshake_refused(
            close_reason::other_cluster,
            fmt::format("expected the cluster \"{}\", found \"{}\"", options_.cluster, theirs.cluster));
    }
    // This precedes all checks of the node's id, which means nothing in another cluster.
    expect_same_cluster(at_.cluster_id, theirs.list_id, node_id(theirs.node));
    their_cluster_id_ = theirs.list_id;
    peer_.cluster_id = std::max(at_.cluster_id, their_cluster_id_);
    if (theirs.node == 0 || theirs.incarnation == 0) {
        throw handshake_refused(
            close_reason::protocol_violation,
            fmt::format("expected a node id and an incarnation of at least 1, found {} and {}", theirs.node,
                        theirs.incarnation));
    }
    // Refuses reflection attacks, in which a peer sends this side's own messages back.
    if (theirs.nonce == at_.nonce) {
        throw handshake_refused(close_reason::wrong_proof, "both sides sent the same nonce");
    }
    if (theirs.node == options_.self.node) {
        return handshake_refused(
            close_reason::own_node,
            fmt::format("node {} found a peer with its own id: give each node an id of its own",
                        options_.self.node),
            theirs.incarnation);
    }
    if (side_ == side::dialer && peer_.is_admin_client()) {
        throw handshake_refused(close_reason::protocol_violation,
                                "expected a node at the dialled address, found an admin client");
    }
    agree_on_protection(theirs);
    their_hello_ = frame;
    their_time_us_ = theirs.wall_us;
    expected_ = expected::proof;
    if (side_ == side::acceptor) {
        return std::vector<codec::frame>();
    }
    has_proved_ = true;
    return std::vector<codec::frame>{proof_of(side::dialer)};
}

std::string handshake::describe(node_id node) {
    if (node == codec::applicant_node) {
        return "the new guest";
    }
    if (node == codec::client_node) {
        return "the client";
    }
    return node == codec::admin_node ? "the admin client" : fmt::format("node {}", node);
}

handshake::reaction handshake::take_proof(const codec::frame& frame) {
    const auto theirs = codec::decode<codec::proof>(frame.payload(), options_.frames);
    if (!accept_mac(theirs.mac)) {
        throw handshake_refused(
            close_reason::wrong_proof,
            fmt::format("{} does not accept the secret that {} used: {}", describe(options_.self.node),
                        describe(peer_.replica.node),
                        peer_.replica.node == codec::client_node
                            ? "give the client the key that `phoenix-admin client-key` prints"
                            : "give all nodes the same secret"));
    }
    expected_ = expected::welcome;
    if (!secret_.empty()) {
        peer_.secret_digest = repair_key_of(options_.cluster, secret_);
    }
    const std::uint64_t highest = peer_.is_admin_client() ? 0 : highest_incarnation_of_(peer_.replica.node);
    // A peer with an outdated incarnation is refused only while it is loading its state (and so sends 0 as its time).
    // Once it has loaded, it is accepted, because it may have batches that the other nodes lack.
    if (peer_.replica.incarnation < highest && their_time_us_ == 0) {
        throw handshake_refused(close_reason::fenced,
                                fmt::format("expected an incarnation of node {} of at least {}, found {}",
                                            peer_.replica.node, highest, peer_.replica.incarnation),
                                highest);
    }
    if (std::optional<handshake_refused> refusal = admit_ ? admit_(peer_.replica) : std::nullopt) {
        return std::move(*refusal);
    }
    movable_session_ = at_.movable_session ? at_.movable_session() : 0;
    if (at_.introduce && !peer_.is_admin_client()) {
        at_.introduce(peer_.replica.node, their_cluster_id_, introduction_);
    }
    if (at_.terms_for && !peer_.is_admin_client()) {
        terms_ = at_.terms_for(peer_.replica.node);
    }
    if (at_.formats && (!peer_.is_admin_client() || peer_.replica.node == codec::client_node)) {
        formats_ = at_.formats();
    }
    std::vector<codec::frame> answers;
    if (side_ == side::acceptor) {
        has_proved_ = true;
        answers.push_back(proof_of(side::acceptor));
    }
    answers.push_back(codec::encode(welcome(), options_.handshake_limits()));
    return answers;
}

std::vector<codec::frame> handshake::parting(const handshake_refused& why) const {
    if (is_authenticated() && !has_proved_) {
        return {proof_of(side_), why.bye()};
    }
    return {why.bye()};
}

std::vector<codec::frame> handshake::take_welcome(const codec::frame& frame) {
    auto theirs = codec::decode<codec::welcome>(frame.payload(), options_.handshake_limits());
    peer_.receiver_ban =
        theirs.terms.has(codec::admission_terms::has_receiver_ban) ? theirs.terms.receiver_ban : 0;
    // The members may have been upgraded since they removed a guest. It must still hear of that, or it would never end.
    if (!codec::is_guest(options_.self.node) || peer_.receiver_ban < options_.self.incarnation) {
        check_formats(theirs);
        check_admission(theirs);
    }
    peer_.software = std::move(theirs.software);
    peer_.features = theirs.features;
    peer_.first_incarnation =
        codec::is_guest(peer_.replica.node) ? peer_.replica.incarnation : theirs.terms.first_incarnation;
    peer_.has_former_cluster = theirs.terms.has(codec::admission_terms::has_former_cluster);
    peer_.is_former_cluster_checked = terms_.has(codec::admission_terms::has_former_cluster);
    peer_.receiver_first_incarnation = theirs.receiver_first_incarnation;
    peer_.list = std::move(theirs.list);
    peer_.closed = std::move(theirs.closed);
    peer_.stamp_time_us = theirs.stamp_time_us;
    peer_.is_time_checked = theirs.is_time_checked;
    peer_.backup = theirs.terms.backup;
    peer_.is_restoring = theirs.terms.has(codec::admission_terms::is_restoring);
    std::memcpy(&peer_.session_number, transcript().data(), sizeof peer_.session_number);
    peer_.session_number |= 1U;
    peer_.moved_session = theirs.moved_session == movable_session_ ? movable_session_ : 0;
    peer_.window_bytes = theirs.window_bytes;
    peer_.compressions = theirs.compressions;
    peer_.compression_window_bytes = theirs.compression_window_bytes;
    peer_.capabilities = {.node = peer_.replica.node,
                          .incarnation = peer_.replica.incarnation,
                          .types = std::move(theirs.type_ids)};
    if (peer_.replica.node == codec::client_node) {
        peer_.formats = std::move(theirs.formats);
    }
    if (codec::is_admin_client(options_.self.node)) {
        theirs.frames.validate();
    }
    peer_.frames = peer_.is_admin_client() ? options_.frames : theirs.frames;
    expected_ = expected::nothing;
    return {};
}

void handshake::check_formats(const codec::welcome& theirs) {
    const format_holder local{describe(options_.self.node), formats_};
    const format_holder remote{describe(peer_.replica.node), theirs.formats};
    const bool is_established = theirs.terms.has(codec::admission_terms::is_established);
    const std::string why = is_established ? find_mismatch(remote, local) : find_mismatch(local, remote);
    if (!why.empty()) {
        // A client could otherwise keep this node loading.
        mismatch_ = is_established && !peer_.is_admin_client() ? why : "";
        throw handshake_refused(close_reason::incompatible, why);
    }
}

void handshake::check_admission(const codec::welcome& theirs) {
    if (codec::is_admin_client(options_.self.node) || peer_.is_admin_client()) {
        return;
    }
    if ((theirs.features & codec::feature::member_list) == 0) {
        throw handshake_refused(
            close_reason::wire_version,
            fmt::format(
                "node {} runs an earlier release, which has no cluster id: stop all nodes, upgrade them, and "
                "start them again",
                peer_.replica.node));
    }
    const codec::welcome mine = welcome();
    const admission_party local{options_.self.node, side_ == side::dialer, mine, at_.cluster_id != 0};
    const admission_party remote{peer_.replica.node, side_ != side::dialer, theirs, their_cluster_id_ != 0};
    if (const std::string foreign = find_foreign_directory(local, remote); !foreign.empty()) {
        throw handshake_refused(close_reason::founded_apart, foreign);
    }
    if (const std::string unequal = find_unequal_limit(local, remote); !unequal.empty()) {
        throw handshake_refused(close_reason::unequal_limits, unequal);
    }
    std::string objection = find_objection(local, remote);
    if (objection.empty()) {
        objection = find_objection(remote, local);
        if (theirs.terms.has(codec::admission_terms::is_established)) {
            is_refused_by_cluster_ = !objection.empty();
        }
    }
    if (!objection.empty()) {
        throw handshake_refused(close_reason::restrictive, objection);
    }
}

codec::welcome handshake::welcome() const {
    codec::welcome mine = introduction_;
    mine.software = options_.software;
    mine.frames = options_.frames;
    mine.window_bytes = options_.window_bytes;
    mine.types = options_.types;
    mine.features = options_.added_features |
                    (codec::is_admin_client(options_.self.node) ? 0 : codec::feature::member_list);
    for (const auto* const all : {&options_.types, &options_.previous_types}) {
        for (const codec::type_entry& each : *all) {
            mine.type_ids.push_back(type_id_of(each.name, each.fingerprint));
        }
    }
    std::ranges::sort(mine.type_ids);
    mine.compressions = options_.compressions;
    mine.compression_window_bytes = options_.compression_window_bytes;
    mine.terms = terms_;
    mine.moved_session = movable_session_;
    // If the formats do not fit, the peer checks them when they arrive with the members.
    if (wire_bytes_of(formats_) <= options_.frames.frame_bytes_max / 2) {
        mine.formats = formats_;
    }
    return mine;
}

std::uint64_t handshake::hello_features() const noexcept {
    if (at_.channel != nullptr) {
        return options_.secret.empty() ? codec::hello_feature::no_secret : 0;
    }
    namespace bits = codec::hello_feature;
    return bits::encryption | (waives_encryption(options_.security) ? bits::waives_encryption : 0) |
           (options_.security.frames != frame_authentication::off ? bits::frame_authentication : 0);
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
    const std::string claimed = certified_name(theirs.cluster, node_id(theirs.node));
    const std::vector<std::string>& found = at_.channel->peer_names;
    if (!std::ranges::contains(found, claimed)) {
        throw handshake_refused(
            close_reason::wrong_certificate,
            fmt::format("expected the URI {} among the certificate's alternative names, found {}", claimed,
                        describe_uris(found)));
    }
}

void handshake::agree_on_protection(const codec::hello& theirs) {
    const std::string self = describe(options_.self.node);
    const std::string peer = describe(node_id(theirs.node));
    if (at_.channel != nullptr) {
        uses_secret_ = !options_.secret.empty() && (theirs.features & codec::hello_feature::no_secret) == 0;
        if (!uses_secret_ && !options_.secret.empty() && !options_.security.is_secret_optional) {
            throw handshake_refused(close_reason::unprotected,
                                    fmt::format("{} requires the secret in addition to a certificate, and {} "
                                                "has none: give it the secret, or make the secret optional",
                                                self, peer));
        }
        if (!uses_secret_) {
            secret_.clear();
        }
        return;
    }
    records_ = records_between(hello_features(), theirs.features);
    if (records_ != link_protection::encrypted && options_.security.encryption == link_encryption::required &&
        !waives_encryption(options_.security)) {
        throw handshake_refused(
            close_reason::unprotected,
            fmt::format("{} requires encryption, and {} does not offer it: upgrade the latter, or set "
                        "security.encryption (--link-encryption) of the former to preferred",
                        self, peer));
    }
    if (records_ == link_protection::none && options_.security.frames == frame_authentication::required) {
        throw handshake_refused(
            close_reason::unprotected,
            fmt::format("{} requires authenticated frames, and {} does not offer them: turn them on there",
                        self, peer));
    }
}

bool handshake::accept_mac(const digest256& theirs) {
    if (side_ == side::dialer || !uses_secret_) {
        // The acceptor must make its proof with the same secret as the dialer.
        return equal_in_constant_time(theirs,
                                      mac_of(side_ == side::dialer ? side::acceptor : side::dialer, secret_));
    }
    std::vector<std::string> accepted = options_.secret_fallbacks;
    accepted.push_back(options_.secret);
    if (peer_.replica.node == codec::client_node) {
        accepted.append_range(accepted | std::views::transform(client_key_of) |
                              std::ranges::to<std::vector>());
    }
    bool is_found = false;
    // All secrets are compared, so that timing does not reveal which one matched.
    for (const std::string& each : accepted) {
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

digest256 handshake::mac_of(side which, std::string_view secret) const {
    using namespace std::string_view_literals;
    // All labels include their final zero byte.
    return hmac_sha256(secret, which == side::dialer ? "phoenix dialer\0"sv : "phoenix acceptor\0"sv,
                       transcript());
}

codec::frame handshake::proof_of(side which) const {
    return codec::encode(codec::proof{mac_of(which, secret_)}, options_.frames);
}

std::optional<record_keys> handshake::keys() const {
    PHOENIX_ASSERT(has_proved_ || is_authenticated(), "the keys depend on the secret that the proof uses",
                   expected_);
    if (records_ == link_protection::none) {
        return std::nullopt;
    }
    using namespace std::string_view_literals;
    const digest256 both = transcript();
    const digest256 dialers = hmac_sha256(secret_, "phoenix dialer records\0"sv, both);
    const digest256 acceptors = hmac_sha256(secret_, "phoenix acceptor records\0"sv, both);
    const bool encrypts = records_ == link_protection::encrypted;
    return side_ == side::dialer ? record_keys{dialers, acceptors, encrypts}
                                 : record_keys{acceptors, dialers, encrypts};
}

} // namespace phoenix::replication
