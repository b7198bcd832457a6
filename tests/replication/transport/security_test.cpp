// The protection of links: records, and TLS with certificates that are bound to node ids.
#include <phoenix/net/byte_stream.hpp>
#include <phoenix/net/connect.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/serve.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/tls/stream.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/inspection.hpp>

#include "../../net/test_authority.hpp"
#include "../../support/test_cluster.hpp"
#include "../node/sim_client.hpp"
#include "../shared_types.hpp"
#include "simulated.hpp"
#include "transport/handshake.hpp"
#include "transport/mac.hpp"
#include "transport/record_transport.hpp"
#include "transport/secrets.hpp"
#include "transport/tls_transport.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <list>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(security_test)

namespace {

using namespace std::chrono_literals;
using namespace std::string_view_literals;
using net::testing::certificate_order;
using net::testing::test_authority;
using byte_string = std::vector<std::byte>;

[[nodiscard]] bool contains(std::string_view text, std::string_view part) {
    return text.contains(part);
}

[[nodiscard]] byte_string joined(std::initializer_list<std::span<const std::byte>> parts) {
    byte_string all;
    for (const auto& each : parts) {
        all.insert(all.end(), each.begin(), each.end());
    }
    return all;
}

// --- Handshakes.

/// One side of a handshake. Node 1 dials, and node 2 accepts.
struct shaking_side {
    explicit shaking_side(node_id node) : is_dialer(node == 1) {
        options.self = {node, 1};
        options.cluster = "lab";
        options.secret = "a secret of some length";
    }

    handshake& start() {
        handshake::moment at{.channel = channel ? &*channel : nullptr};
        at.nonce.fill(is_dialer ? std::byte{1} : std::byte{2});
        return state.emplace(is_dialer ? handshake::side::dialer : handshake::side::acceptor, options, at,
                             [](std::uint64_t) -> std::uint64_t { return 0; });
    }

    /// Returns the reason if one of the frames is refused.
    std::optional<close_reason> take(const std::vector<codec::frame>& frames) {
        answers.clear();
        try {
            for (const codec::frame& each : frames) {
                std::ranges::copy(state->receive(each), std::back_inserter(answers));
            }
        } catch (const handshake_refused& refusal) {
            return refusal.reason();
        }
        return std::nullopt;
    }

    const bool is_dialer;
    handshake_options options;
    std::optional<certified_channel> channel;
    std::optional<handshake> state;
    std::vector<codec::frame> answers;
};

/// Gives each side a hello in the name of the other one, and passes on all later frames. Returns the first refusal.
std::optional<close_reason> finish(shaking_side& dialer, const codec::frame& to_dialer,
                                   shaking_side& acceptor, const codec::frame& to_acceptor) {
    std::optional<close_reason> refusal = acceptor.take({to_acceptor});
    refusal = refusal ? refusal : dialer.take({to_dialer});
    refusal = refusal ? refusal : acceptor.take(dialer.answers);
    refusal = refusal ? refusal : dialer.take(acceptor.answers);
    return refusal ? refusal : acceptor.take(dialer.answers);
}

std::optional<close_reason> meet(shaking_side& dialer, shaking_side& acceptor) {
    return finish(dialer, acceptor.start().hello(), acceptor, dialer.start().hello());
}

[[nodiscard]] codec::frame without_features(const codec::frame& hello) {
    auto stripped = codec::decode<codec::hello>(hello.payload(), {});
    stripped.features = 0;
    return codec::encode(stripped);
}

// --- Nodes.

/// Simulated clocks start at about this time.
constexpr net::wall_time lab_start{1'600'000'000s};

[[nodiscard]] certificate_order order_for(node_id id) {
    return {.names = "URI:" + certified_name("lab", id), .until = 900h};
}

class tls_lab : public test_cluster {
public:
    /// Node `id` dials all nodes with lower ids. It has no secret if it requires TLS.
    [[nodiscard]] node_options certified(node_id id, tls_mode mode = tls_mode::required) const {
        node_options settings = options(id, addresses(id - 1));
        settings.security.tls = mode;
        if (mode != tls_mode::off) {
            settings.security.credentials = root.credentials_for(order_for(id));
        }
        if (mode == tls_mode::required) {
            settings.secret.clear();
        }
        return settings;
    }

    void replace(test_node& at, const net::tls_credentials& credentials) {
        at.machine().here().post([&at, credentials] { at->admin().replace_credentials(credentials); });
        world.run_for(1ms);
    }

    /// Runs `work` on a machine of its own, and returns its error, if any.
    std::string run_beside(net::sim::program work) {
        const net::sim::node& machine = world.add_node(std::move(work));
        BOOST_TEST(world.run_until([&] { return !machine.is_up() || !machine.failure().empty(); }, 1min));
        world.run_for(10ms);
        return machine.failure();
    }

    const test_authority root{"root", lab_start};
};

[[nodiscard]] std::string_view protection_at(const test_node& peer) {
    const node_status status = peer->status();
    return status.links.empty() ? "no link" : to_string(status.links[0].protection);
}

/// Checks that an acceptor has logged a refusal, and shows it in its status.
void check_refusal(const test_node& acceptor, std::string_view cause) {
    const std::vector<refusal_status> refusals = acceptor->status().refusals;
    BOOST_TEST(acceptor.has_said(cause), "expected a log line with: " << cause);
    BOOST_TEST((refusals.size() == 1 && contains(refusals[0].reason, cause)),
               "expected: " << cause << ", found: " << (refusals.empty() ? "" : refusals[0].reason));
}

/// Checks that a dialer has logged a refusal, and shows it in its status.
void check_failure(const test_node& dialer, std::string_view cause) {
    const std::string failure = dialer->status().targets.at(0).failure;
    BOOST_TEST(dialer.has_said(cause), "expected a log line with: " << cause);
    BOOST_TEST(contains(failure, cause), "expected: " << cause << ", found: " << failure);
}

const net::endpoint& first_node() {
    static const net::endpoint address = net::endpoint::parse("10.0.0.1:7000");
    return address;
}

/// Claims to be a node, with any certificate. Throws the text of the node's bye.
net::task<> claim(net::tls_credentials credentials, std::string cluster, std::uint64_t id) {
    const net::tls_context context(credentials);
    net::stream socket = co_await net::connect(first_node());
    net::tls_stream talk = co_await net::tls_stream::connect_to_any(std::move(socket), context);
    const codec::frame hello = codec::encode(codec::hello{.cluster = cluster, .node = id, .incarnation = 1});
    co_await talk.write(hello.bytes());
    codec::frame_reader reader{codec::limits{}};
    for (;;) {
        std::span<const std::byte> data = co_await talk.read_some();
        while (const auto frame = reader.next(data)) {
            if (frame->kind() == codec::frame_kind::bye) {
                throw handshake_refused(codec::decode<codec::bye>(frame->payload(), {}));
            }
        }
    }
}

/// Sends the first bytes of a TLS handshake on several connections, and keeps them open for `time`.
net::task<> begin_tls(std::size_t connections, net::nanoseconds time) {
    std::vector<net::stream> open;
    while (open.size() < connections) {
        net::stream added = co_await net::connect(first_node());
        co_await added.write(std::string_view("\x16\x03\x01\x01\x00\x01\x00", 7));
        open.push_back(std::move(added));
    }
    co_await net::sleep_for(time);
}

/// Stands between one dialer and node 1, with a TLS connection to each.
net::task<> intercept(net::loop& here, net::tls_credentials credentials) {
    const net::tls_context context(credentials);
    net::listener door(here, net::endpoint::any_v4(7000));
    net::stream accepted = co_await door.accept();
    net::tls_stream dialer = co_await net::tls_stream::accept(std::move(accepted), context);
    net::stream dialled = co_await net::connect(first_node());
    net::tls_stream acceptor = co_await net::tls_stream::connect_to_any(std::move(dialled), context);
    co_await net::when_any(net::copy(dialer, acceptor), net::copy(acceptor, dialer));
}

net::task<> relay_one(net::stream dialer, net::endpoint target) {
    net::stream acceptor = co_await net::connect(target);
    co_await net::when_any(net::copy(dialer, acceptor), net::copy(acceptor, dialer));
}

/// Passes all connections on to `target`, unchanged.
net::task<> relay_all(net::loop& here, net::endpoint target) {
    net::listener door(here, net::endpoint::any_v4(7000));
    const auto handler = [target](net::stream dialer) {
        return relay_one(std::move(dialer), target);
    };
    co_await net::serve(door, handler);
}

/// Passes the first connection on to `wrong`, and all later ones to node 1.
net::task<> misdirect_once(net::loop& here, net::endpoint wrong) {
    net::listener door(here, net::endpoint::any_v4(7000));
    const auto handler = [&wrong](net::stream dialer) {
        return relay_one(std::move(dialer), std::exchange(wrong, first_node()));
    };
    co_await net::serve(door, handler);
}

/// Opens sessions until the node refuses one, and then replaces the oldest. Counts the first ones in `admitted`.
net::task<> crowd_first_node(net::loop& here, std::size_t* admitted, std::string* refusal) {
    const admin_options options{.cluster = "lab", .secret = test_cluster::options(1).secret};
    std::list<admin_client> guests;
    try {
        for (; *admitted < 100; ++*admitted) {
            co_await guests.emplace_back(here, options).connect(first_node());
        }
    } catch (const handshake_refused& e) {
        *refusal = e.what();
    }
    guests.pop_front();
    co_await net::sleep_for(100ms);
    co_await guests.emplace_back(here, options).connect(first_node());
}

net::task<std::span<const std::byte>> read_from(transport& source) {
    for (;;) {
        if (const auto data = source.try_read()) {
            co_return *data;
        }
        co_await source.until_readable();
    }
}

/// Reads until the connection fails, for at most a second. Returns no error after a clean end.
net::task<std::error_code> error_after_input(transport& from) {
    try {
        for (bool has_ended = false; !has_ended;) {
            const std::span<const std::byte> part = co_await net::with_deadline(read_from(from), 1s);
            has_ended = part.empty();
        }
    } catch (const std::system_error& e) {
        co_return e.code();
    }
    co_return std::error_code();
}

net::task<> cancel_large_tls_write(net::loop& here) {
    const test_authority root("root", lab_start);
    const link_credentials own(root.credentials_for(order_for(1)), certified_name("lab", 1));
    net::listener door(here, first_node());
    net::stream dialled = co_await net::connect(first_node());
    net::stream accepted = co_await door.accept();
    auto ends = co_await net::when_all(tls_transport::start(std::move(dialled), &own, true),
                                       tls_transport::start(std::move(accepted), &own, false));
    std::unique_ptr<transport>& sender = std::get<0>(ends);
    transport& receiver = *std::get<1>(ends);

    const byte_string data(3'000'000, std::byte{1});
    net::scope writing(here);
    writing.spawn(sender->write(data));
    co_await read_from(receiver);
    writing.cancel();
    co_await writing.drain();
    BOOST_TEST_REQUIRE(sender->sent_bytes() < data.size());
    const std::error_code while_open = co_await error_after_input(receiver);
    BOOST_TEST((while_open == net::errc::timed_out));
    // The peer would take the bye for a further part of the unfinished frame.
    BOOST_TEST(!sender->try_write(session_closed(close_reason::leaving, "").bye().bytes()));
    sender.reset();
    const std::error_code at_end = co_await error_after_input(receiver);
    BOOST_TEST((at_end == std::errc::connection_reset));
}

/// Ends the visit with `bye`, if there is one.
net::task<> visit_first_node(net::loop& here, net::tls_credentials credentials,
                             std::optional<codec::frame> bye = {}) {
    admin_client guest(here,
                       {.cluster = "lab",
                        .secret = {},
                        .security = {.tls = tls_mode::required, .credentials = std::move(credentials)}});
    co_await guest.connect(first_node());
    if (bye) {
        [[maybe_unused]] const codec::frame answer = co_await guest.ask(*bye, codec::frame_kind::pong);
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(the_small_frames_of_one_turn_share_a_record) {
    test_cluster lab;
    test_node& one = lab.add(test_cluster::options(1));
    lab.add(test_cluster::options(2, {"10.0.0.1:7000"}));
    lab.world.run_for(2500ms);
    const auto overhead = [&] {
        const node_status now = one->status();
        return now.links.at(0).sent_bytes - now.delta.bytes_sent;
    };
    const std::uint64_t before = overhead();
    for (int batch = 0; batch < 5; ++batch) {
        one->open<crdt::grow_counter>("hits").update([](auto count) { count.increment(); });
        static_cast<void>(one->mark());
    }
    lab.world.run_for(10us);
    BOOST_TEST(overhead() - before == record_transport::overhead_bytes);
}

BOOST_AUTO_TEST_CASE(each_direction_has_its_own_key_which_depends_on_the_secret_that_was_used) {
    shaking_side dialer(1);
    shaking_side acceptor(2);
    acceptor.options.secret_fallbacks = {std::exchange(acceptor.options.secret, "the secret of next year")};
    BOOST_TEST_REQUIRE(!meet(dialer, acceptor));
    const record_keys keys = dialer.state->keys().value();
    BOOST_TEST((keys.sending == acceptor.state->keys()->receiving));
    BOOST_TEST((keys.receiving == acceptor.state->keys()->sending));
    BOOST_TEST((keys.sending != keys.receiving));
    dialer.options.secret = acceptor.options.secret;
    BOOST_TEST_REQUIRE(!meet(dialer, acceptor));
    BOOST_TEST((keys.sending != dialer.state->keys()->sending));
}

BOOST_AUTO_TEST_CASE(a_relay_cannot_strip_the_protection_of_frames) {
    shaking_side dialer(1);
    shaking_side acceptor(2);
    BOOST_TEST((finish(dialer, without_features(acceptor.start().hello()), acceptor,
                       without_features(dialer.start().hello())) == close_reason::unprotected));
    // Nor can it waive encryption in the name of a side.
    acceptor.options.security.encryption = link_encryption::off;
    const codec::frame waiving = acceptor.start().hello();
    auto changed = codec::decode<codec::hello>(dialer.start().hello().payload(), {});
    changed.features |= codec::hello_feature::waives_encryption;
    BOOST_TEST((finish(dialer, waiving, acceptor, codec::encode(changed)) == close_reason::wrong_proof));

    dialer.options.security.encryption = acceptor.options.security.encryption = link_encryption::preferred;
    const codec::frame dialers = dialer.start().hello();
    const codec::frame acceptors = acceptor.start().hello();
    BOOST_TEST((finish(dialer, without_features(acceptors), acceptor, without_features(dialers)) ==
                close_reason::wrong_proof));

    // The relay puts a forged hello between the two, so that their concatenation is the same for both sides.
    const codec::frame forged = without_features(acceptors);
    const auto hello_of = [](const codec::frame& first, const codec::frame& second) {
        return codec::frame::of(codec::frame_kind::hello, codec::lane::control,
                                joined({first.payload(), second.payload()}));
    };
    dialer.start();
    acceptor.start();
    BOOST_TEST((finish(dialer, hello_of(forged, acceptors), acceptor, hello_of(dialers, forged)) ==
                close_reason::wrong_proof));
}

BOOST_AUTO_TEST_CASE(a_link_is_encrypted_unless_both_nodes_waive_that) {
    const auto protection_between = [](const security_options& acceptors, const security_options& dialers) {
        tls_lab here;
        test_node& one = here.add(here.certified(1, tls_mode::off));
        test_node& two = here.add(here.certified(2, tls_mode::off));
        one.options.security = acceptors;
        two.options.security = dialers;
        here.world.run_for(1s);
        if (one.links() == 0) {
            check_refusal(one, "requires authenticated frames");
            check_failure(two, "requires authenticated frames");
        }
        return protection_at(one);
    };
    const security_options lenient{.encryption = link_encryption::preferred};
    const security_options clear{.encryption = link_encryption::off};
    const security_options signing{.frames = frame_authentication::required,
                                   .encryption = link_encryption::off};
    const security_options bare{.frames = frame_authentication::off};
    for (const security_options& other : {security_options(), lenient, clear, signing, bare}) {
        BOOST_TEST(protection_between({}, other) == "encrypted");
        BOOST_TEST(protection_between(other, lenient) == "encrypted");
    }
    BOOST_TEST(protection_between(clear, clear) == "authenticated");
    BOOST_TEST(protection_between(signing, clear) == "authenticated");
    BOOST_TEST(protection_between(clear, bare) == "none");
    BOOST_TEST(protection_between(bare, bare) == "none");
    BOOST_TEST(protection_between(signing, bare) == "no link");
    BOOST_TEST(protection_between(bare, signing) == "no link");
}

BOOST_AUTO_TEST_CASE(a_client_that_cannot_encrypt_is_accepted_only_on_request) {
    const codec::frame hello =
        codec::encode(codec::hello{.cluster = "lab",
                                   .node = codec::client_node,
                                   .incarnation = 1,
                                   .features = codec::hello_feature::frame_authentication});
    shaking_side member(2);
    member.start();
    BOOST_TEST((member.take({hello}) == close_reason::unprotected));

    member.options.security.encryption = link_encryption::preferred;
    const digest256 transcript =
        sha256({sha256({hello.payload()}), sha256({member.start().hello().payload()})});
    const codec::proof proof{hmac_sha256(member.options.secret, "phoenix dialer\0"sv, transcript)};
    BOOST_TEST_REQUIRE(!member.take({hello, codec::encode(proof)}));
    BOOST_TEST(!member.state->keys().value().encrypts);
}

BOOST_AUTO_TEST_CASE(a_client_key_admits_only_clients) {
    shaking_side member(2);
    member.options.secret_fallbacks = {std::exchange(member.options.secret, "the secret of next year")};
    const auto refusal_of = [&member](std::uint64_t node, const std::string& secret) {
        const codec::frame hello = codec::encode(codec::hello{
            .cluster = "lab", .node = node, .incarnation = 1, .features = codec::hello_feature::encryption});
        const digest256 transcript =
            sha256({sha256({hello.payload()}), sha256({member.start().hello().payload()})});
        return member.take(
            {hello, codec::encode(codec::proof{hmac_sha256(secret, "phoenix dialer\0"sv, transcript)})});
    };
    for (const std::string& secret : {member.options.secret, member.options.secret_fallbacks[0]}) {
        BOOST_TEST(!refusal_of(codec::client_node, secret));
        BOOST_TEST((member.state->peer().secret_digest == repair_key_of("lab", secret)));
        BOOST_TEST(!refusal_of(codec::client_node, client_key_of(secret)));
        BOOST_TEST((member.state->peer().secret_digest == repair_key_of("lab", client_key_of(secret))));
        for (const std::uint64_t node :
             {std::uint64_t{1}, codec::admin_node, codec::applicant_node, codec::applicant_node + 1}) {
            BOOST_TEST(!refusal_of(node, secret));
            BOOST_TEST((refusal_of(node, client_key_of(secret)) == close_reason::wrong_proof), node);
        }
    }
    BOOST_TEST((refusal_of(codec::client_node, client_key_of("the secret of another cluster")) ==
                close_reason::wrong_proof));

    member.options.secret = client_key_of(member.options.secret);
    BOOST_CHECK_EXCEPTION(member.options.validate(), std::system_error, [](const auto& e) {
        return contains(e.what(), "a client key admits only clients");
    });
}

BOOST_AUTO_TEST_CASE(a_client_cannot_claim_that_the_cluster_has_other_formats) {
    const auto mismatch_after = [](node_id peer) {
        shaking_side dialer(1);
        dialer.options.self.node = peer;
        const handshake_options members = shaking_side(2).options;
        handshake::moment at;
        at.formats = [] {
            return std::vector{
                codec::data_format{"type flags", 1, "flag{on:bool}", codec::format_stage::used}};
        };
        handshake member(handshake::side::acceptor, members, at, [](node_id) -> std::uint64_t { return 0; });
        static_cast<void>(member.receive(dialer.start().hello()));
        BOOST_TEST_REQUIRE(!dialer.take({member.hello()}));
        static_cast<void>(member.receive(dialer.answers.at(0)));
        codec::welcome claim;
        claim.window_bytes = claim.frames.frame_bytes_max;
        claim.terms.flags = codec::admission_terms::is_established;
        claim.formats = {{"type flags", 1, "flag{count:int32}", codec::format_stage::used}};
        BOOST_CHECK_THROW(static_cast<void>(member.receive(codec::encode(claim))), handshake_refused);
        return member.mismatch();
    };
    BOOST_TEST(mismatch_after(1) != "");
    BOOST_TEST(mismatch_after(node_id(codec::client_node)) == "");
}

BOOST_AUTO_TEST_CASE(a_relay_with_the_certificates_of_both_nodes_cannot_pass_on_a_proof_of_the_secret) {
    tls_lab here;
    const test_node& one = here.add(here.certified(1, tls_mode::preferred));
    test_node& two = here.add(here.certified(2, tls_mode::preferred));
    two.options.peers = {"10.0.0.3:7000"};
    const net::tls_credentials forged =
        here.root.credentials_for({"URI:phoenix://lab/node/1,URI:phoenix://lab/node/2"});
    here.world.add_node([forged](net::sim::node& self) { return intercept(self.here(), forged); });
    here.world.run_for(1s);
    check_refusal(one, "wrong proof");
    BOOST_TEST(one->status().sessions.sessions == 0U);
}

BOOST_AUTO_TEST_CASE(a_dialer_checks_the_certificate_of_its_acceptor_and_an_admin_client_is_no_node) {
    shaking_side dialer(1);
    shaking_side acceptor(2);
    dialer.channel = {{"phoenix://lab/node/20"}};
    acceptor.channel = {{"phoenix://lab/node/1", "phoenix://lab/admin"}};
    BOOST_TEST((meet(dialer, acceptor) == close_reason::wrong_certificate));
    BOOST_TEST(dialer.answers.empty(), "the dialer sends no proof");

    dialer.channel = {{"phoenix://lab/node/2"}};
    dialer.options.self.node = node_id(codec::client_node);
    BOOST_TEST((meet(dialer, acceptor) == close_reason::wrong_certificate));
    dialer.options.self.node = node_id(codec::admin_node);
    BOOST_TEST(!meet(dialer, acceptor));

    // A node would take the admin client for the peer at the address that it has dialled.
    std::swap(dialer.options, acceptor.options);
    std::swap(dialer.channel, acceptor.channel);
    BOOST_TEST((meet(dialer, acceptor) == close_reason::protocol_violation));

    BOOST_TEST(certified_name("a/node/1 ü", 2) == "phoenix://a%2Fnode%2F1%20%C3%BC/node/2");
}

BOOST_AUTO_TEST_CASE(an_admin_client_cannot_tell_a_node_in_the_handshake_that_it_is_fenced) {
    shaking_side guest(1);
    shaking_side acceptor(2);
    guest.options.self.node = node_id(codec::admin_node);
    guest.start();
    BOOST_TEST_REQUIRE(!guest.take({acceptor.start().hello()}));
    BOOST_TEST_REQUIRE(!acceptor.take({guest.state->hello(), guest.answers.at(0)}));
    const codec::frame bye = handshake_refused(close_reason::fenced, "", 7).bye();
    BOOST_CHECK_EXCEPTION(static_cast<void>(acceptor.state->receive(bye)), handshake_refused,
                          [](const handshake_refused& told) { return told.highest_incarnation() == 0; });
}

BOOST_AUTO_TEST_CASE(an_admin_client_cannot_tell_a_node_that_it_is_fenced_or_no_member) {
    for (const close_reason reason : {close_reason::fenced, close_reason::banned}) {
        tls_lab here;
        test_node& one = here.add(here.certified(1));
        // The node keeps loading for a while, since this peer is missing.
        one.options.peers = {"10.0.0.9:7000"};
        one.options.life.starts_leniently = true;
        here.world.run_for(10ms);
        const codec::frame bye = session_closed(reason, "", one->status().self.incarnation + 1).bye();
        const net::tls_credentials guests = here.root.credentials_for(order_for(node_id(codec::admin_node)));
        here.run_beside([&](net::sim::node& self) { return visit_first_node(self.here(), guests, bye); });
        here.world.run_for(1min);
        BOOST_TEST(one->status().sessions.sessions == 1U);
        BOOST_TEST((!one.has_event("new_incarnation") && !one.has_event("loading_blocked")),
                   to_string(reason));
    }
}

BOOST_AUTO_TEST_CASE(a_link_returns_soon_after_a_relay_has_stopped_misdirecting_it) {
    // Node 2 reaches node 1 only through the relay, which leads it to itself or to node 3 for a second.
    for (const char* const wrong : {"10.0.0.2:7000", "10.0.0.3:7000"}) {
        tls_lab here;
        here.add(here.certified(1)).options.address = "";
        test_node& two = here.add(here.certified(2));
        two.options.peers = {"10.0.0.4:7000", "10.0.0.3:7000"};
        two.options.address = "";
        test_node& three = here.add(here.certified(3));
        three.options.peers = {};
        three.options.address = "";
        net::endpoint target = first_node();
        net::sim::node& relay =
            here.world.add_node([&target](net::sim::node& self) { return relay_all(self.here(), target); });
        const auto lead_to = [&](const net::endpoint& next, net::nanoseconds time) {
            here.world.stop(relay);
            here.world.run_for(10ms);
            target = next;
            here.world.start(relay);
            here.world.run_for(time);
        };
        here.world.run_for(5s);
        BOOST_TEST(two.is_linked(1));
        lead_to(net::endpoint::parse(wrong), 1s);
        BOOST_TEST(!two.is_linked(1));
        lead_to(first_node(), 5s);
        BOOST_TEST(two.is_linked(1), wrong);

        // If the address keeps its new meaning, the node returns to one check in a minute. It checks both addresses,
        // since no member has announced them.
        lead_to(net::endpoint::parse(wrong), 3min);
        const std::uint64_t dialled = two->status().sessions.dialled;
        here.world.run_for(3min);
        BOOST_TEST(two->status().sessions.dialled - dialled <= 6U);
    }
}

BOOST_AUTO_TEST_CASE(a_misdirected_first_connection_delays_a_link_by_only_two_seconds) {
    // The relay leads the dialer to itself, or to node 3. The session with node 3 may use a connection that exists
    // already, or the misdirected one. In that case, the direct connection is dialled later, by either node.
    enum class direct { earlier, later, later_by_peer };
    const auto is_linked_soon = [](const char* wrong, direct when) {
        tls_lab here;
        here.add(here.certified(1));
        test_node& dialer = here.add(here.certified(4));
        test_node& three = here.add(here.certified(3));
        dialer.options.peers = three.options.peers = {};
        here[1].options.bootstrap_delay = three.options.bootstrap_delay = 1h;
        here.world.add_node([wrong](net::sim::node& self) {
            return misdirect_once(self.here(), net::endpoint::parse(wrong));
        });
        const auto dial = [&](test_node& from, const char* address) {
            from.machine().here().post([&from, address] { from->admin().dial(address); });
            here.world.run_for(200ms);
        };
        here.world.run_for(10ms);
        if (when == direct::earlier) {
            dial(dialer, "10.0.0.3:7000");
        }
        dial(dialer, "10.0.0.4:7000");
        BOOST_TEST(!dialer.is_linked(1));
        if (when != direct::earlier) {
            here.world.run_for(10s);
            const bool is_by_peer = when == direct::later_by_peer;
            dial(is_by_peer ? three : dialer, is_by_peer ? "10.0.0.2:7000" : "10.0.0.3:7000");
        }
        return here.world.run_until([&] { return dialer.is_linked(1); }, 2200ms);
    };
    BOOST_TEST(is_linked_soon("10.0.0.2:7000", direct::earlier));
    BOOST_TEST(is_linked_soon("10.0.0.3:7000", direct::earlier));
    BOOST_TEST(is_linked_soon("10.0.0.3:7000", direct::later));
    BOOST_TEST(is_linked_soon("10.0.0.3:7000", direct::later_by_peer));
}

BOOST_AUTO_TEST_CASE(a_node_whose_peers_lead_back_to_it_is_a_majority_only_if_they_are_its_own_addresses) {
    const auto is_majority = [](std::vector<std::string> peers, std::vector<node_id> members = {}) {
        tls_lab here;
        test_node& one = here.add(here.options(1, std::move(peers)));
        one.options.members = std::move(members);
        one.options.bootstrap_expect = 1;
        one.options.life.starts_leniently = true;
        here.world.add_node([](net::sim::node& self) { return relay_all(self.here(), first_node()); });
        here.world.name_host(one.machine(), "a.internal");
        here.world.name_host(one.machine(), "b.internal");
        here.world.run_for(15s);
        BOOST_TEST(!one->is_loading());
        BOOST_TEST(std::ranges::all_of(one->status().targets, &target_status::is_self));
        return one->admin().acknowledged(one->mark(), consistency_level::majority).is_ok();
    };
    BOOST_TEST(is_majority({}));
    BOOST_TEST(is_majority({"10.0.0.1:7000"}));
    BOOST_TEST(is_majority({"a.internal:7000", "10.0.0.1:7000"}));
    BOOST_TEST(!is_majority({"10.0.0.2:7000"}));
    BOOST_TEST(!is_majority({"10.0.0.1:7000", "10.0.0.2:7000"}));
    BOOST_TEST(!is_majority({"a.internal:7000", "b.internal:7000"}));
    BOOST_TEST(is_majority({"10.0.0.2:7000"}, {1}));
}

BOOST_AUTO_TEST_CASE(a_client_links_with_a_certificate_that_is_useless_for_a_node) {
    tls_lab here;
    const test_node& one = here.add(here.certified(1));
    const net::tls_credentials credentials = here.root.credentials_for({"URI:phoenix://lab/client"});
    sim_client guest(here.world, {},
                     {.cluster = "lab",
                      .members = {"10.0.0.1:7000"},
                      .security = {.tls = tls_mode::required, .credentials = credentials}});
    guest.catch_up();
    BOOST_TEST(one->status().clients.linked == 1U);
    BOOST_TEST(contains(here.run_beside([&](net::sim::node&) { return claim(credentials, "lab", 2); }),
                        "another identity"));
}

BOOST_AUTO_TEST_CASE(a_node_serves_a_limited_number_of_admin_clients) {
    tls_lab here;
    const test_node& one = here.add(here.options(1));
    const test_node& two = here.add(here.options(2, {"10.0.0.1:7000"}));
    here.world.run_for(1s);
    std::size_t admitted = 0;
    std::string refusal;
    BOOST_TEST(here.run_beside([&](net::sim::node& self) {
        return crowd_first_node(self.here(), &admitted, &refusal);
    }) == "");
    BOOST_TEST(admitted == 32U);
    BOOST_TEST(contains(refusal, "too many admin clients"), refusal);
    BOOST_TEST((one.has_said("too many admin clients") && two.is_linked(1)));
}

BOOST_AUTO_TEST_CASE(nothing_follows_the_fragment_of_a_cancelled_tls_write) {
    run_simulated(&cancel_large_tls_write);
}

BOOST_AUTO_TEST_CASE(a_node_can_dial_with_another_certificate_than_it_accepts_with) {
    tls_lab here;
    const auto issue = [&](std::uint64_t id, const char* purpose) {
        return here.root.issue({.names = order_for(node_id(id)).names, .until = 900h, .purposes = purpose});
    };
    here.add(here.certified(1));
    test_node& two = here.add(here.certified(2));
    here.add(here.certified(3));
    net::tls_credentials& own = two.options.security.credentials;
    own.identities = {issue(2, "serverAuth"), issue(2, "clientAuth")};
    here.world.run_for(65s);
    BOOST_TEST_REQUIRE(two.links() == 2U);
    BOOST_TEST(two.warnings == 0U);

    own.identities.pop_back();
    here.replace(two, own);
    BOOST_TEST(two.has_said("when it dials (clientAuth): the certificate"));
    own.identities.push_back(issue(3, "clientAuth"));
    BOOST_CHECK_EXCEPTION(two.options.validate(), std::system_error, [](const std::system_error& e) {
        return contains(e.what(), "expected the URI phoenix://lab/node/2");
    });
}

BOOST_AUTO_TEST_CASE(a_certificate_proves_only_its_own_cluster_and_node_id) {
    tls_lab here;
    const test_node& one = here.add(here.certified(1));
    here.world.run_for(1s);
    const auto answer_to = [&](const std::string& names, const std::string& cluster, std::uint64_t id) {
        return here.run_beside(
            [&](net::sim::node&) { return claim(here.root.credentials_for({names}), cluster, id); });
    };
    BOOST_TEST(contains(answer_to("URI:phoenix://lab/node/3", "lab", 2), "another identity"));
    check_refusal(one,
                  "expected the URI phoenix://lab/node/2 among the certificate's alternative names, found "
                  "phoenix://lab/node/3");
    BOOST_TEST(contains(answer_to("URI:phoenix://shop/node/2", "lab", 2), "found phoenix://shop/node/2"));
    BOOST_TEST(contains(answer_to("URI:phoenix://shop/node/2", "shop", 2), "another cluster"));
    BOOST_TEST(contains(answer_to("DNS:client.test", "lab", 2), "found no URI"));
    BOOST_TEST(contains(answer_to("URI:phoenix://lab/admin", "lab", 2), "another identity"));
    BOOST_TEST(one->status().sessions.sessions == 0U);

    const net::tls_credentials guests = here.root.credentials_for(order_for(node_id(codec::admin_node)));
    BOOST_TEST(here.run_beside([&](net::sim::node& self) { return visit_first_node(self.here(), guests); }) ==
               "");
}

BOOST_AUTO_TEST_CASE(nodes_link_if_their_modes_are_neighbours_and_never_fall_back) {
    // The rows are the modes of the dialer, and the columns those of the acceptor.
    constexpr std::string_view expected[4][4] = {{"encrypted", "encrypted", "encrypted", "no link"},
                                                 {"encrypted", "encrypted", "encrypted", "no link"},
                                                 {"no link", "tls", "tls", "tls"},
                                                 {"no link", "tls", "tls", "tls"}};
    for (std::size_t each = 0; each < 16; ++each) {
        tls_lab here;
        test_node& one = here.add(here.certified(1, static_cast<tls_mode>(each % 4)));
        test_node& two = here.add(here.certified(2, static_cast<tls_mode>(each / 4)));
        one.options.secret = two.options.secret = "a secret of some length";
        here.world.run_for(500ms);
        BOOST_TEST(protection_at(two) == expected[each / 4][each % 4], "modes " << each / 4 << each % 4);
        if (one.links() == 0 && one.options.security.tls == tls_mode::off) {
            check_refusal(one, "the peer uses TLS, but TLS is off at this node");
            check_failure(two, "the peer does not speak TLS");
        } else if (one.links() == 0) {
            check_refusal(one, "expected TLS, found a connection without it");
            check_failure(two, "expected TLS, found a connection without it");
        }
    }
}

BOOST_AUTO_TEST_CASE(a_secret_is_needed_in_addition_to_a_certificate_unless_it_is_optional) {
    const auto refusal_between = [](const char* acceptors, bool is_optional, const char* dialers) {
        tls_lab here;
        test_node& one = here.add(here.certified(1));
        test_node& two = here.add(here.certified(2));
        one.options.secret = acceptors;
        two.options.secret = dialers;
        one.options.security.is_secret_optional = two.options.security.is_secret_optional = is_optional;
        here.world.run_for(100ms);
        return two.is_linked(1) ? "none" : two->status().targets.at(0).failure;
    };
    const char* const secret = "a secret of some length";
    BOOST_TEST(refusal_between("", false, "") == "none");
    BOOST_TEST(contains(refusal_between(secret, false, ""), "node 1 requires the secret"));
    BOOST_TEST(contains(refusal_between("", false, secret), "node 2 requires the secret"));
    BOOST_TEST(refusal_between(secret, true, "") == "none");
    BOOST_TEST(refusal_between("", true, secret) == "none");
    BOOST_TEST(contains(refusal_between(secret, true, "another secret of some length"), "wrong proof"));
}

BOOST_AUTO_TEST_CASE(a_bad_certificate_is_refused_in_both_directions_with_its_cause) {
    const test_authority root("root", lab_start);
    const test_authority other("other", lab_start);
    const auto check = [&](std::string_view cause, const auto& identity_for) {
        for (const std::uint64_t bad : {1U, 2U}) {
            tls_lab here;
            test_node* const nodes[] = {&here.add(here.certified(1)), &here.add(here.certified(2))};
            net::tls_credentials& good = nodes[2 - bad]->options.security.credentials;
            good = root.credentials_for(order_for(node_id(3 - bad)));
            nodes[bad - 1]->options.security.credentials = {{identity_for(order_for(node_id(bad)), good)},
                                                            root.certificate()};
            here.world.run_for(100ms);
            BOOST_TEST(nodes[0]->links() + nodes[1]->links() == 0U);
            check_refusal(*nodes[0], bad == 2 ? cause : "the peer has refused the connection");
            check_failure(*nodes[1], bad == 1 ? cause : "the peer has refused the connection");
            BOOST_TEST(nodes[bad - 1]->has_event("certificate_unusable") == !contains(cause, "revoked"));
        }
    };
    check("self-signed", [&](const certificate_order& order, auto&) { return root.self_signed(order); });
    // A stranger chooses the subject. Each of these letters takes six bytes in a message.
    check("...\" (self-signed", [&](const certificate_order& order, auto&) {
        return root.self_signed({.names = order.names, .common_name = std::string(64, '\xe9')});
    });
    check("not trusted", [&](const certificate_order& order, auto&) { return other.issue(order); });
    check("has expired", [&](const certificate_order& order, auto&) {
        return root.issue({.names = order.names, .until = -1min});
    });
    check("purpose", [&](const certificate_order& order, auto&) {
        return root.issue(
            {.names = order.names, .purposes = contains(order.names, "1") ? "clientAuth" : "serverAuth"});
    });
    check("was revoked", [&](const certificate_order& order, net::tls_credentials& peers) {
        const net::tls_identity made = root.issue(order);
        peers.revocations = root.revoke({made.certificates});
        return made;
    });
}

BOOST_AUTO_TEST_CASE(unfinished_tls_handshakes_are_reported_and_keep_no_peer_out) {
    tls_lab here;
    test_node& one = here.add(here.certified(1));
    one.options.tuning.session.unauthenticated_max = 4;
    here.world.run_for(1s);
    BOOST_TEST(here.run_beside([](net::sim::node&) { return begin_tls(1, 1s); }) == "");
    check_refusal(one, "expected the rest of the handshake");
    BOOST_TEST(here.run_beside([](net::sim::node&) { return begin_tls(1, 6s); }) == "");
    check_refusal(one, "the TLS handshake has stalled");

    here.world.add_node([](net::sim::node&) { return begin_tls(10, 1h); });
    here.world.run_for(1s);
    BOOST_TEST(one->status().sessions.evicted == 6U);
    const test_node& two = here.add(here.certified(2));
    here.world.run_for(1s);
    BOOST_TEST(two.is_linked(1));
    BOOST_TEST(one->status().refusals.empty());

    const std::size_t lines = one.said.size();
    BOOST_TEST(here.run_beside([](net::sim::node&) { return begin_tls(100, 0s); }) == "");
    BOOST_TEST(one.said.size() - lines <= 30U, "the log is rate-limited");
}

BOOST_AUTO_TEST_CASE(a_link_ends_once_its_peer_is_revoked_or_no_longer_trusted) {
    for (const bool is_revoked : {true, false}) {
        tls_lab here;
        const test_authority other("other", lab_start);
        const test_authority branch("branch", lab_start, &other);
        test_node* const nodes[] = {&here.add(here.certified(1)), &here.add(here.certified(2)),
                                    &here.add(here.certified(3))};
        for (test_node* const each : nodes) {
            each->options.security.credentials.authorities += other.certificate();
        }
        // Node 2 is dialled by node 3, and dials node 1.
        const net::tls_identity doomed = branch.issue(order_for(2));
        nodes[1]->options.security.credentials.identities = {doomed};
        here.world.run_for(70s);
        // The founding has replaced each link once.
        BOOST_TEST((*nodes[1])->status().sessions.sessions == 4U,
                   "intermediate certificates are verified again");
        for (test_node* const each : {nodes[0], nodes[2]}) {
            net::tls_credentials next = each->options.security.credentials;
            if (is_revoked) {
                next.revocations = branch.revoke({doomed.certificates});
            } else {
                next.authorities = here.root.certificate();
            }
            here.replace(*each, next);
        }
        here.world.run_for(1100ms);
        BOOST_TEST(nodes[1]->links() == 0U);
        BOOST_TEST(nodes[0]->has_said(is_revoked ? "was revoked" : "not trusted"));
        BOOST_TEST((nodes[0]->is_linked(3) && (*nodes[0])->status().sessions.sessions == 4U));
    }
}

BOOST_AUTO_TEST_CASE(a_link_ends_when_a_certificate_expires_and_returns_with_a_new_one) {
    tls_lab here;
    const test_node& one = here.add(here.certified(1));
    test_node& two = here.add(here.certified(2));
    here.world.run_for(1ms);
    const auto age = std::chrono::floor<std::chrono::seconds>(one.machine().here().wall_now() - lab_start);
    here.replace(two, here.root.credentials_for({.names = order_for(2).names, .until = age + 20s}));
    here.world.run_for(18s);
    BOOST_TEST(one.is_linked(2));
    BOOST_TEST((two.has_event("certificate_expiring") && !one.has_event("certificate_expiring")));
    here.world.run_for(5s);
    BOOST_TEST(!one.is_linked(2));
    check_refusal(one, "has expired");
    here.replace(two, here.root.credentials_for(order_for(2)));
    here.world.run_for(3s);
    BOOST_TEST(one.is_linked(2));
}

BOOST_AUTO_TEST_CASE(the_authority_is_replaced_while_each_node_keeps_a_link) {
    tls_lab here;
    const test_authority next("next", lab_start);
    test_node* const nodes[] = {&here.add(here.certified(1)), &here.add(here.certified(2)),
                                &here.add(here.certified(3))};
    here.world.run_for(5s);
    const auto is_any_alone = [&] {
        return std::ranges::any_of(nodes, [](const test_node* each) { return each->links() == 0; });
    };
    for (int step = 1; step <= 3; ++step) {
        for (test_node* const each : nodes) {
            net::tls_credentials& own = each->options.security.credentials;
            own.authorities = next.certificate() + (step < 3 ? here.root.certificate() : "");
            own.identities = {step == 2 ? next.issue(order_for(each->options.id)) : own.identities[0]};
            here.replace(*each, own);
            BOOST_TEST(!here.world.run_until(is_any_alone, 3s));
        }
    }
    for (const test_node* const each : nodes) {
        BOOST_TEST(each->links() == 2U);
        BOOST_TEST(each->warnings == 0U, "no link was refused, or was closed for its certificate");
    }
}

BOOST_AUTO_TEST_CASE(a_new_certificate_that_the_peers_refuse_costs_one_link) {
    tls_lab here;
    const test_authority next("next", lab_start);
    test_node& one = here.add(here.certified(1));
    here.add(here.certified(2));
    here.add(here.certified(3));
    here.world.run_for(1s);
    // Node 1 itself does not trust this certificate.
    net::tls_credentials early{{next.issue(order_for(1))}, here.root.certificate()};
    here.replace(one, early);
    here.world.run_for(5s);
    BOOST_TEST(one.links() == 2U);
    early.authorities += next.certificate();
    here.replace(one, early);
    here.world.run_for(5s);
    BOOST_TEST(one.links() == 1U);
}

BOOST_AUTO_TEST_CASE(invalid_security_options_are_named) {
    const tls_lab here;
    const auto error_of = [&](const auto& change) -> std::string {
        node_options options = here.certified(1);
        change(options);
        try {
            options.validate();
        } catch (const std::system_error& e) {
            return e.what();
        }
        return "none";
    };
    BOOST_TEST(error_of([](node_options&) {}) == "none");
    BOOST_TEST(contains(error_of([](node_options& options) { options.id = 2; }),
                        "expected the URI phoenix://lab/node/2"));
    BOOST_TEST(contains(error_of([](node_options& options) { options.security.tls = tls_mode::preferred; }),
                        "secret"));
    BOOST_TEST(
        contains(error_of([](node_options& options) { options.security.tls = tls_mode::off; }), "tls"));
    BOOST_TEST(
        contains(error_of([](node_options& options) { options.security.credentials = {}; }), "credentials"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
