// Accepted and refused handshakes. If a handshake is refused, each side gets the reason.
#include <phoenix/codec/detail/messages.hpp>

#include "transport/handshake.hpp"
#include "transport/mac.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <random>
#include <string>
#include <system_error>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(handshake_test)

namespace {

handshake_options options_of(node_id node) {
    handshake_options options;
    options.self = {node, 1000 + node};
    options.cluster = "tea house";
    options.secret = "a secret of some length";
    options.types = {{"counter", 1}, {"set", 2}};
    return options;
}

handshake::moment moment_of(std::uint8_t seed, std::uint64_t time_us = 1'000'000'000) {
    handshake::moment at;
    at.time_us = time_us;
    at.nonce.fill(std::byte{seed});
    return at;
}

std::uint64_t nothing_known(node_id /*node*/) {
    return 0;
}

struct end {
    close_reason why{};
    std::string what;
    std::uint64_t highest = 0;
};

struct meeting {
    handshake_options dialer_options = options_of(1);
    handshake_options acceptor_options = options_of(2);
    handshake::moment dialer_moment = moment_of(1);
    handshake::moment acceptor_moment = moment_of(2);
    std::function<std::uint64_t(node_id)> dialer_knows = nothing_known;
    std::function<std::uint64_t(node_id)> acceptor_knows = nothing_known;
    /// The reason that each side got, if one of them refused the other.
    std::optional<end> dialer_end;
    std::optional<end> acceptor_end;
    std::optional<session_peer> dialers_peer;
    std::optional<session_peer> acceptors_peer;

    /// Runs until no frame is in flight.
    void run() {
        handshake dialer(handshake::side::dialer, dialer_options, dialer_moment, dialer_knows);
        handshake acceptor(handshake::side::acceptor, acceptor_options, acceptor_moment, acceptor_knows);
        std::deque<codec::frame> to_acceptor{dialer.hello()};
        std::deque<codec::frame> to_dialer{acceptor.hello()};
        while (!to_acceptor.empty() || !to_dialer.empty()) {
            step(acceptor, acceptor_end, to_acceptor, to_dialer);
            step(dialer, dialer_end, to_dialer, to_acceptor);
        }
        if (dialer.is_complete() && !dialer_end) {
            dialers_peer = dialer.peer();
        }
        if (acceptor.is_complete() && !acceptor_end) {
            acceptors_peer = acceptor.peer();
        }
    }

    static void step(handshake& at, std::optional<end>& its_end, std::deque<codec::frame>& in,
                     std::deque<codec::frame>& out) {
        if (in.empty()) {
            return;
        }
        const codec::frame next = in.front();
        in.pop_front();
        if (its_end || at.is_complete()) {
            return;
        }
        try {
            for (const codec::frame& each : at.receive(next)) {
                out.push_back(each);
            }
        } catch (const handshake_refused& refusal) {
            its_end = {refusal.reason(), refusal.what(), refusal.highest_incarnation()};
            if (!refusal.is_by_peer()) {
                for (const codec::frame& each : at.parting(refusal)) {
                    out.push_back(each);
                }
            }
        }
    }
};

close_reason why_refused(handshake& at, const codec::frame& frame) {
    try {
        (void)at.receive(frame);
    } catch (const handshake_refused& refusal) {
        return refusal.reason();
    }
    return close_reason::leaving;
}

std::string hex(const digest256& bytes) {
    static constexpr char digits[] = "0123456789abcdef";
    std::string text;
    for (const std::byte each : bytes) {
        text += digits[static_cast<std::size_t>(each) >> 4];
        text += digits[static_cast<std::size_t>(each) & 0xf];
    }
    return text;
}

std::span<const std::byte> bytes_of(std::string_view text) {
    return std::as_bytes(std::span(text.data(), text.size()));
}

} // namespace

BOOST_AUTO_TEST_CASE(hashes_are_those_of_the_standards) {
    // Test vectors from FIPS 180-2 (B.1) and RFC 4231 (case 2).
    BOOST_TEST(hex(sha256({bytes_of("a"), bytes_of("bc")})) ==
               "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
    BOOST_TEST(hex(hmac_sha256("Jefe", "what do ya want ", bytes_of("for nothing?"))) ==
               "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843");
}

BOOST_AUTO_TEST_CASE(two_nodes_of_the_same_cluster_complete_the_handshake) {
    meeting both;
    both.dialer_options.window_bytes = 5'000'000;
    both.run();
    BOOST_TEST_REQUIRE(both.dialers_peer.has_value());
    BOOST_TEST_REQUIRE(both.acceptors_peer.has_value());
    BOOST_TEST((both.dialers_peer->replica == both.acceptor_options.self));
    BOOST_TEST((both.acceptors_peer->replica == both.dialer_options.self));
    BOOST_TEST(both.acceptors_peer->window_bytes == 5'000'000U);
    BOOST_TEST(both.acceptors_peer->software == "phoenix");
}

BOOST_AUTO_TEST_CASE(a_node_of_another_cluster_is_refused_with_the_reason) {
    meeting both;
    both.acceptor_options.cluster = "coffee house";
    both.run();
    BOOST_TEST_REQUIRE(both.acceptor_end.has_value());
    BOOST_TEST((both.acceptor_end->why == close_reason::other_cluster));
    BOOST_TEST(
        both.acceptor_end->what.contains("expected the cluster \"coffee house\", found \"tea house\""));
    BOOST_TEST_REQUIRE(both.dialer_end.has_value());
    BOOST_TEST((both.dialer_end->why == close_reason::other_cluster));
    BOOST_TEST(!both.dialers_peer.has_value());
    BOOST_TEST(!both.acceptors_peer.has_value());
}

BOOST_AUTO_TEST_CASE(a_wrong_secret_is_refused) {
    meeting both;
    both.dialer_options.secret = "another secret of some length";
    both.run();
    BOOST_TEST_REQUIRE(both.acceptor_end.has_value());
    BOOST_TEST((both.acceptor_end->why == close_reason::wrong_proof));
    BOOST_TEST_REQUIRE(both.dialer_end.has_value());
    BOOST_TEST((both.dialer_end->why == close_reason::wrong_proof));
}

/// A secret is changed in steps. Nodes that are one step apart must be able to link, whichever of them dials.
BOOST_AUTO_TEST_CASE(trap_secret_change_splits_cluster_every_step_links_with_the_one_before) {
    const std::string old_secret = "the secret of last year";
    const std::string new_secret = "the secret of this year";
    using secrets = std::vector<std::string>;
    const std::vector<secrets> steps{
        {old_secret}, {old_secret, new_secret}, {new_secret, old_secret}, {new_secret}};
    for (std::size_t step = 0; step + 1 < steps.size(); ++step) {
        for (const auto& [dialers, acceptors] : {std::pair(step, step + 1), std::pair(step + 1, step)}) {
            meeting both;
            const auto give = [](handshake_options& options, const secrets& all) {
                options.secret = all.front();
                options.secret_fallbacks.assign(all.begin() + 1, all.end());
            };
            give(both.dialer_options, steps[dialers]);
            give(both.acceptor_options, steps[acceptors]);
            both.run();
            BOOST_TEST(both.dialers_peer.has_value(), "step " << dialers << " dials step " << acceptors);
            BOOST_TEST(both.acceptors_peer.has_value(), "step " << dialers << " dials step " << acceptors);
        }
    }
}

BOOST_AUTO_TEST_CASE(a_dialer_can_offer_a_fallback_secret_after_its_first_secret_was_refused) {
    meeting both;
    both.dialer_options.secret = "a secret that only node 1 knows";
    both.dialer_options.secret_fallbacks = {both.acceptor_options.secret};
    both.run();
    BOOST_TEST_REQUIRE(both.dialer_end.has_value());
    BOOST_TEST((both.dialer_end->why == close_reason::wrong_proof));
    BOOST_TEST(both.dialer_end->what.contains("node 2 does not accept the secret that node 1 used"));
    meeting again;
    again.dialer_options = both.dialer_options;
    again.dialer_moment.secret = 1;
    again.run();
    BOOST_TEST(again.dialers_peer.has_value());
    BOOST_TEST(again.acceptors_peer.has_value());
}

BOOST_AUTO_TEST_CASE(an_acceptor_must_prove_that_it_knows_the_offered_secret) {
    // The dialer offers its main secret, so it must refuse a proof that was made with its leaked fallback secret.
    handshake_options options = options_of(1);
    options.secret_fallbacks = {"a secret that has leaked"};
    handshake_options theirs = options_of(2);
    theirs.secret = "a secret that has leaked";
    theirs.secret_fallbacks = {options.secret};
    handshake dialer(handshake::side::dialer, options, moment_of(1), nothing_known);
    handshake acceptor(handshake::side::acceptor, theirs, moment_of(2), nothing_known);
    const auto offered = dialer.receive(acceptor.hello());
    (void)acceptor.receive(dialer.hello());
    BOOST_TEST_REQUIRE(offered.size() == 1U);
    const auto answers = acceptor.receive(offered[0]);
    BOOST_TEST_REQUIRE(answers.size() == 2U);
    (void)dialer.receive(answers[0]);
    BOOST_TEST(dialer.is_authenticated());

    // The same hellos, with a proof that was made with the leaked secret.
    handshake once_more(handshake::side::dialer, options, moment_of(1), nothing_known);
    (void)once_more.receive(acceptor.hello());
    const digest256 both = sha256({sha256({dialer.hello().payload()}), sha256({acceptor.hello().payload()})});
    const codec::proof forged{hmac_sha256(theirs.secret, std::string_view("phoenix acceptor\0", 17), both)};
    BOOST_TEST((why_refused(once_more, codec::encode(forged)) == close_reason::wrong_proof));
}

BOOST_AUTO_TEST_CASE(a_dialer_refuses_its_own_proof_if_the_acceptor_sends_it_back) {
    const handshake_options options = options_of(1);
    const handshake_options theirs = options_of(2);
    handshake dialer(handshake::side::dialer, options, moment_of(1), nothing_known);
    const handshake acceptor(handshake::side::acceptor, theirs, moment_of(2), nothing_known);
    const auto proof = dialer.receive(acceptor.hello());
    BOOST_TEST_REQUIRE(proof.size() == 1U);
    // The peer sends the dialer's own proof back to it.
    BOOST_TEST((why_refused(dialer, proof[0]) == close_reason::wrong_proof));
    BOOST_TEST(!dialer.is_authenticated());
}

BOOST_AUTO_TEST_CASE(a_replayed_handshake_proves_nothing) {
    const handshake_options options = options_of(1);
    const handshake_options theirs = options_of(2);
    handshake dialer(handshake::side::dialer, options, moment_of(1), nothing_known);
    handshake acceptor(handshake::side::acceptor, theirs, moment_of(2), nothing_known);
    const auto proof = dialer.receive(acceptor.hello());
    BOOST_TEST_REQUIRE(proof.size() == 1U);
    (void)acceptor.receive(dialer.hello());
    (void)acceptor.receive(proof[0]);
    BOOST_TEST(acceptor.is_authenticated());
    // The same frames are replayed to the same node, which now has a new nonce.
    handshake next(handshake::side::acceptor, theirs, moment_of(3), nothing_known);
    (void)next.receive(dialer.hello());
    BOOST_TEST((why_refused(next, proof[0]) == close_reason::wrong_proof));
}

BOOST_AUTO_TEST_CASE(a_node_refuses_its_own_hello_if_the_peer_sends_it_back) {
    const handshake_options options = options_of(1);
    handshake dialer(handshake::side::dialer, options, moment_of(1), nothing_known);
    BOOST_TEST((why_refused(dialer, dialer.hello()) == close_reason::wrong_proof));
}

BOOST_AUTO_TEST_CASE(a_peer_without_an_id_or_an_incarnation_is_refused) {
    const handshake_options options = options_of(2);
    for (const codec::identity nameless : {codec::identity{0, 1}, codec::identity{1, 0}}) {
        codec::hello wrong;
        wrong.cluster = options.cluster;
        wrong.node = nameless.node;
        wrong.incarnation = nameless.incarnation;
        wrong.nonce.fill(std::byte{1});
        handshake acceptor(handshake::side::acceptor, options, moment_of(2), nothing_known);
        BOOST_TEST((why_refused(acceptor, codec::encode(wrong)) == close_reason::protocol_violation));
    }
}

BOOST_AUTO_TEST_CASE(a_peer_with_the_same_id_is_refused) {
    meeting both;
    both.acceptor_options = options_of(1);
    both.run();
    BOOST_TEST_REQUIRE(both.acceptor_end.has_value());
    BOOST_TEST((both.acceptor_end->why == close_reason::own_node));
}

BOOST_AUTO_TEST_CASE(unknown_versions_are_refused) {
    const handshake_options options = options_of(2);
    codec::hello future;
    future.wire_min = codec::wire_version_max + 1;
    future.wire_max = codec::wire_version_max + 2;
    future.cluster = options.cluster;
    future.node = future.incarnation = 1;
    future.features = codec::hello_feature::encryption;
    handshake first(handshake::side::acceptor, options, moment_of(2), nothing_known);
    BOOST_TEST((why_refused(first, codec::encode(future)) == close_reason::wire_version));
    // A peer is accepted if it also supports a version that this node knows.
    future.wire_min = 1;
    handshake second(handshake::side::acceptor, options, moment_of(2), nothing_known);
    BOOST_TEST(second.receive(codec::encode(future)).empty());
}

BOOST_AUTO_TEST_CASE(an_older_peer_is_told_to_upgrade) {
    const handshake_options options = options_of(2);
    const codec::hello older{
        .wire_min = 1, .wire_max = 4, .cluster = options.cluster, .node = 1, .incarnation = 1};
    handshake acceptor(handshake::side::acceptor, options, moment_of(2), nothing_known);
    const auto is_clear = [](const handshake_refused& refusal) {
        return refusal.reason() == close_reason::wire_version &&
               std::string(refusal.what()).contains("expected version 20, found 1 to 4: upgrade node 1");
    };
    BOOST_CHECK_EXCEPTION((void)acceptor.receive(codec::encode(older)), handshake_refused, is_clear);
}

BOOST_AUTO_TEST_CASE(trap_node_id_reuse) {
    // Each start needs a higher incarnation number. If a node is still loading (`time_us` is 0) and its number is too
    // low, peers refuse it and report the highest number that they know. The node can then choose a higher number.
    meeting both;
    both.dialer_moment.time_us = 0;
    both.acceptor_knows = [](node_id node) {
        return node == 1 ? 5000U : 0U;
    };
    both.run();
    BOOST_TEST_REQUIRE(both.acceptor_end.has_value());
    BOOST_TEST((both.acceptor_end->why == close_reason::fenced));
    BOOST_TEST_REQUIRE(both.dialer_end.has_value());
    BOOST_TEST((both.dialer_end->why == close_reason::fenced));
    BOOST_TEST(both.dialer_end->highest == 5000U);
}

BOOST_AUTO_TEST_CASE(an_incarnation_reported_by_a_stranger_is_ignored) {
    const handshake_options options = options_of(1);
    handshake dialer(handshake::side::dialer, options, moment_of(1), nothing_known);
    const codec::frame bye =
        codec::encode(codec::bye{static_cast<std::uint16_t>(close_reason::fenced), "go away", 1'000'000});
    try {
        (void)dialer.receive(bye);
        BOOST_FAIL("expected the bye to end the handshake");
    } catch (const handshake_refused& refusal) {
        BOOST_TEST(refusal.is_by_peer());
        BOOST_TEST(refusal.highest_incarnation() == 0U);
    }
}

BOOST_AUTO_TEST_CASE(an_older_process_with_the_same_node_id_is_accepted_if_it_has_finished_loading) {
    meeting both;
    both.acceptor_knows = [](node_id node) {
        return node == 1 ? 5000U : 0U;
    };
    both.run();
    BOOST_TEST(both.dialers_peer.has_value());
    BOOST_TEST(both.acceptors_peer.has_value());
}

BOOST_AUTO_TEST_CASE(trap_clock_set_right) {
    // Nodes with different times are linked if they have heard of each other before, or if either is still loading.
    for (const std::uint64_t known : {1001U, 0U}) {
        meeting both;
        both.dialer_moment.time_us = known != 0 ? both.dialer_moment.time_us + 3'600'000'000 : 0;
        both.acceptor_knows = [&](std::uint64_t) {
            return known;
        };
        both.dialer_knows = [&](std::uint64_t) {
            return known != 0 ? 1002U : 0U;
        };
        both.run();
        BOOST_TEST(both.dialers_peer.has_value());
        BOOST_TEST(both.acceptors_peer.has_value());
    }
}

BOOST_AUTO_TEST_CASE(a_new_peer_is_accepted_whatever_its_time) {
    meeting both;
    both.dialer_moment.time_us += 3'600'000'000;
    both.run();
    BOOST_TEST(both.dialers_peer.has_value());
    BOOST_TEST(both.acceptors_peer.has_value());
}

BOOST_AUTO_TEST_CASE(trap_upgrade_splits_cluster) {
    // Nodes with different types are linked, and each learns what the other one supports.
    meeting both;
    both.dialer_options.types = {{"counter", 1}, {"map", 7}};
    both.run();
    BOOST_TEST_REQUIRE(both.acceptors_peer.has_value());
    BOOST_TEST_REQUIRE(both.dialers_peer.has_value());
    BOOST_TEST((both.acceptors_peer->capabilities.types == std::vector<std::uint64_t>{1, 7}));
    BOOST_TEST((both.dialers_peer->capabilities.types == std::vector<std::uint64_t>{1, 2}));
}

BOOST_AUTO_TEST_CASE(frames_out_of_turn_are_refused) {
    const handshake_options options = options_of(2);
    const handshake_options theirs = options_of(1);
    const handshake dialer(handshake::side::dialer, theirs, moment_of(1), nothing_known);
    handshake hasty(handshake::side::acceptor, options, moment_of(2), nothing_known);
    BOOST_TEST((why_refused(hasty, codec::encode(codec::proof())) == close_reason::protocol_violation));
    handshake twice(handshake::side::acceptor, options, moment_of(2), nothing_known);
    (void)twice.receive(dialer.hello());
    BOOST_TEST((why_refused(twice, dialer.hello()) == close_reason::protocol_violation));
    handshake unproven(handshake::side::acceptor, options, moment_of(2), nothing_known);
    (void)unproven.receive(dialer.hello());
    BOOST_TEST((why_refused(unproven, codec::encode(codec::welcome())) == close_reason::protocol_violation));
    handshake busy(handshake::side::acceptor, options, moment_of(2), nothing_known);
    BOOST_TEST((why_refused(busy, codec::encode(codec::ping{1})) == close_reason::protocol_violation));
}

BOOST_AUTO_TEST_CASE(a_proof_with_a_single_wrong_bit_is_refused) {
    const handshake_options options = options_of(1);
    const handshake_options theirs = options_of(2);
    handshake dialer(handshake::side::dialer, options, moment_of(1), nothing_known);
    const handshake acceptor(handshake::side::acceptor, theirs, moment_of(2), nothing_known);
    const auto proof = dialer.receive(acceptor.hello());
    BOOST_TEST_REQUIRE(proof.size() == 1U);
    const auto right = codec::decode<codec::proof>(proof[0].payload(), codec::limits());
    for (std::size_t bit = 0; bit < 256; ++bit) {
        codec::proof wrong = right;
        wrong.mac[bit / 8] ^= std::byte{1} << (bit % 8);
        handshake judge(handshake::side::acceptor, theirs, moment_of(2), nothing_known);
        (void)judge.receive(dialer.hello());
        BOOST_TEST((why_refused(judge, codec::encode(wrong)) == close_reason::wrong_proof));
    }
}

BOOST_AUTO_TEST_CASE(invalid_options_are_refused_and_the_error_names_the_option) {
    const auto refuses = [](auto change, const std::string& field) {
        handshake_options options = options_of(1);
        change(options);
        try {
            options.validate();
        } catch (const std::system_error& e) {
            return e.code() == errc::invalid_options && std::string(e.what()).contains(field);
        }
        return false;
    };
    BOOST_TEST(refuses([](auto& options) { options.self.node = 0; }, "self.node"));
    BOOST_TEST(refuses([](auto& options) { options.self.incarnation = 0; }, "self.incarnation"));
    BOOST_TEST(refuses([](auto& options) { options.cluster.clear(); }, "cluster"));
    BOOST_TEST(refuses([](auto& options) { options.secret = "short"; }, "secret"));
    BOOST_TEST(refuses([](auto& options) { options.secret_fallbacks = {"short"}; }, "secret_fallbacks"));
    BOOST_TEST(refuses([](auto& options) { options.secret_fallbacks.assign(16, options.secret); },
                       "secret_fallbacks"));
    BOOST_TEST(refuses([](auto& options) { options.window_bytes = 1; }, "window_bytes"));
    BOOST_TEST(refuses([](auto& options) { options.types = {{"b", 1}, {"a", 1}}; }, "types"));
    BOOST_TEST(refuses([](auto& options) { options.types = {{"a", 1}, {"a", 2}}; }, "types"));
    options_of(1).validate();
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
