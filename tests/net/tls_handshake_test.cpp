// Certificates, names, versions, sessions and hostile peers of TLS, in a simulated world.
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/result.hpp>
#include <phoenix/net/sim/random.hpp>
#include <phoenix/net/when_any.hpp>

#include "conformance/driver_table.hpp"
#include "conformance/tls_pair.hpp"
#include "heap_in_use.hpp"
#include "on_each_driver.hpp"
#include "random_seed.hpp"
#include "tls/setup.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdlib>
#include <functional>
#include <string_view>
#include <utility>
#include <vector>

#include <openssl/err.h>

BOOST_AUTO_TEST_SUITE(tls_handshake_test)

namespace {

using namespace phoenix::net;
using namespace phoenix::net::conformance;
using namespace std::chrono_literals;
using testing::certificate_order;
using testing::test_authority;

[[nodiscard]] std::unique_ptr<world> simulated(const loop_options& options = {}) {
    return std::ranges::find(all_drivers(), false, &driver_row::uses_kernel)->open(options);
}

/// A lab whose steps each run the world until they have ended.
class scene {
public:
    explicit scene(const tls_options& options = {}, const loop_options& logging = {})
        : around(simulated(logging)), lab(around->here(), options) {}

    void greet(const std::string& name = "server.test") { around->run(lab.greet(name)); }

    void give_server(tls_identity identity) {
        lab.server_credentials.identities = {std::move(identity)};
        lab.server_context->replace(lab.server_credentials);
    }

    void give_client(tls_identity identity) {
        lab.client_credentials.identities = {std::move(identity)};
        lab.client_context->replace(lab.client_credentials);
    }

    [[nodiscard]] bool is_connected() const { return !lab.client.code && !lab.server.code; }

    std::unique_ptr<world> around;
    tls_lab lab;
};

void expect_error(const tls_end& own, std::error_code code, std::string_view words) {
    BOOST_TEST((own.code == code), "expected \"" << code.message() << "\", found \"" << own.message << '"');
    BOOST_TEST(own.message.contains(words), "expected \"" << words << "\" in: " << own.message);
}

/// Presents an identity on each side in turn. The other side must name the cause, and this side must learn of it.
void expect_refusal(const std::function<tls_identity(scene&, const std::string& names)>& make, tls_errc cause,
                    std::string_view words) {
    scene as_server;
    as_server.give_server(make(as_server, "DNS:server.test"));
    as_server.greet();
    expect_error(as_server.lab.client, cause, words);
    expect_error(as_server.lab.server, tls_errc::refused_by_peer, "alert");

    scene as_client;
    as_client.give_client(make(as_client, "DNS:client.test"));
    as_client.greet();
    expect_error(as_client.lab.server, cause, words);
    expect_error(as_client.lab.client, tls_errc::refused_by_peer, "alert");
}

void revoke_everywhere(scene& in, const std::string& list) {
    in.lab.client_credentials.revocations = in.lab.server_credentials.revocations = list;
    in.lab.client_context->replace(in.lab.client_credentials);
    in.lab.server_context->replace(in.lab.server_credentials);
}

task<> sleep_task(nanoseconds time) {
    co_await sleep_for(time);
}

task<> until_first(task<> one, task<> other) {
    co_await when_any(std::move(one), std::move(other));
}

} // namespace

// --- Certificates.

BOOST_AUTO_TEST_CASE(each_side_learns_the_names_of_the_other) {
    scene in;
    in.give_client(in.lab.root.issue(
        {.names = "URI:spiffe://shop/till,IP:2001:db8::1,DNS:Till.test", .common_name = "till 7"}));
    in.greet();
    const tls_session session = in.lab.server->session();
    BOOST_TEST((session.version == tls_version::v1_3));
    BOOST_TEST(session.cipher.starts_with("TLS_"));
    BOOST_TEST(session.server_name == "server.test");
    BOOST_TEST(session.peer.value().subject == "CN=till 7");
    BOOST_TEST(session.peer->uris == std::vector<std::string>{"spiffe://shop/till"});
    BOOST_TEST(session.peer->addresses == std::vector<std::string>{"2001:db8::1"});
    BOOST_TEST(session.peer->dns_names == std::vector<std::string>{"till.test"});
    BOOST_TEST(std::chrono::round<std::chrono::hours>(session.peer->expires - in.around->here().wall_now())
                   .count() == 24);
    BOOST_TEST(in.lab.client->session().peer.value().has_dns_name("server.test"));
}

BOOST_AUTO_TEST_CASE(a_certificate_of_another_authority_is_refused) {
    expect_refusal(
        [](scene& in, const std::string& names) {
            return test_authority("stranger", in.around->here().wall_now()).issue({names});
        },
        tls_errc::certificate_untrusted, "unable to get local issuer");
}

BOOST_AUTO_TEST_CASE(a_self_signed_certificate_is_refused) {
    expect_refusal([](scene& in, const std::string& names) { return in.lab.root.self_signed({names}); },
                   tls_errc::certificate_self_signed, "CN=leaf");
}

BOOST_AUTO_TEST_CASE(a_certificate_is_valid_only_within_its_times_by_the_clock_of_the_loop) {
    expect_refusal([](scene& in, const std::string& names) { return in.lab.root.issue({names, -2h, -1s}); },
                   tls_errc::certificate_expired, "CN=leaf");
    expect_refusal([](scene& in, const std::string& names) { return in.lab.root.issue({names, 1min, 2h}); },
                   tls_errc::certificate_not_yet_valid, "CN=leaf");
}

BOOST_AUTO_TEST_CASE(a_certificate_for_another_purpose_is_refused) {
    expect_refusal(
        [](scene& in, const std::string& names) {
            return in.lab.root.issue({.names = names, .purposes = "codeSigning"});
        },
        tls_errc::certificate_untrusted, "purpose");
}

BOOST_AUTO_TEST_CASE(a_revoked_certificate_is_refused_and_so_are_those_of_a_revoked_issuer) {
    expect_refusal(
        [](scene& in, const std::string& names) {
            tls_identity made = in.lab.root.issue({names});
            revoke_everywhere(in, in.lab.root.revoke({made.certificates}));
            return made;
        },
        tls_errc::certificate_revoked, "CN=leaf");
    expect_refusal(
        [](scene& in, const std::string& names) {
            const test_authority branch("branch", in.around->here().wall_now(), &in.lab.root);
            revoke_everywhere(in, in.lab.root.revoke({branch.certificate()}));
            return branch.issue({names});
        },
        tls_errc::certificate_revoked, "CN=branch");
}

BOOST_AUTO_TEST_CASE(an_intermediate_authority_can_be_the_only_one_and_revocations_still_count) {
    enum class twist : std::uint8_t { none, sibling, revoked_leaf, revoked_branch };
    for (const twist chosen : {twist::none, twist::sibling, twist::revoked_leaf, twist::revoked_branch}) {
        scene in;
        const test_authority branch("branch", in.around->here().wall_now(), &in.lab.root);
        const test_authority sibling("sibling", in.around->here().wall_now(), &in.lab.root);
        const tls_identity made = (chosen == twist::sibling ? sibling : branch).issue({"DNS:server.test"});
        in.give_server(made);
        tls_credentials& client = in.lab.client_credentials;
        client.authorities = branch.certificate();
        client.revocations = chosen == twist::revoked_leaf     ? branch.revoke({made.certificates})
                             : chosen == twist::revoked_branch ? in.lab.root.revoke({branch.certificate()})
                                                               : branch.revoke({}) + in.lab.root.revoke({});
        in.lab.client_context->replace(client);
        in.greet();
        BOOST_TEST(in.is_connected() == (chosen == twist::none),
                   "twist " << static_cast<int>(chosen) << ": " << in.lab.client.message);
    }
}

BOOST_AUTO_TEST_CASE(an_issuer_needs_no_revocation_list_but_a_list_that_cannot_be_used_is_an_error) {
    scene in;
    const test_authority branch("branch", in.around->here().wall_now(), &in.lab.root);
    in.give_server(branch.issue({"DNS:server.test"}));
    revoke_everywhere(in, in.lab.root.revoke({}, {.until = 1h}));
    in.greet();
    BOOST_TEST(in.is_connected(), in.lab.client.message);
    revoke_everywhere(in, in.lab.root.revoke({}, {.until = -1s}));
    in.greet();
    expect_error(in.lab.client, tls_errc::revocations_unusable, "CRL has expired");

    // The authority has a new key under its old name, and the list has the new key's signature.
    const test_authority renewed("root", in.around->here().wall_now());
    revoke_everywhere(in, renewed.revoke({}));
    in.greet();
    expect_error(in.lab.client, tls_errc::revocations_unusable, "unable to get certificate CRL");
}

BOOST_AUTO_TEST_CASE(a_list_with_a_scope_need_not_cover_the_root_but_all_that_it_has_issued) {
    scene in;
    revoke_everywhere(in, in.lab.root.revoke({}, {.scope = "onlyuser:TRUE"}));
    in.greet();
    BOOST_TEST(in.is_connected(), in.lab.client.message);
    in.give_server(
        test_authority("branch", in.around->here().wall_now(), &in.lab.root).issue({"DNS:server.test"}));
    in.greet();
    expect_error(in.lab.client, tls_errc::revocations_unusable, "CN=branch");
}

BOOST_AUTO_TEST_CASE(an_authority_may_be_labelled_as_a_trusted_certificate) {
    scene in;
    std::string& text = in.lab.client_credentials.authorities;
    text.insert(text.rfind("CERTIFICATE-"), "TRUSTED ").insert(text.find("CERTIFICATE-"), "TRUSTED ");
    text += test_authority("other", in.around->here().wall_now()).certificate();
    in.lab.client_context->replace(in.lab.client_credentials);
    in.greet();
    BOOST_TEST(in.is_connected(), in.lab.client.message);
}

BOOST_AUTO_TEST_CASE(a_client_needs_a_certificate_unless_the_server_says_otherwise) {
    scene in;
    in.lab.client_context->replace({.authorities = in.lab.root.certificate()});
    in.greet();
    expect_error(in.lab.server, tls_errc::certificate_missing, "TLS handshake with ");

    in.lab.server_context.emplace(in.lab.server_credentials,
                                  tls_options{.client_certificates = tls_client_certificates::optional});
    in.greet();
    BOOST_TEST(!in.lab.server->session().peer);
    in.give_client(in.lab.root.self_signed({"DNS:client.test"}));
    in.greet();
    expect_error(in.lab.server, tls_errc::certificate_self_signed, "");

    in.lab.server_context.emplace(tls_credentials{in.lab.server_credentials.identities},
                                  tls_options{.client_certificates = tls_client_certificates::ignored});
    in.greet();
    BOOST_TEST(!in.lab.server->session().peer);
}

BOOST_AUTO_TEST_CASE(a_side_that_could_check_nothing_does_not_begin) {
    scene in;
    in.lab.client_context->replace({in.lab.client_credentials.identities});
    in.lab.server_context->replace({in.lab.server_credentials.identities});
    in.greet();
    expect_error(in.lab.client, errc::invalid_options, "authorities to check its server");
    expect_error(in.lab.server, errc::invalid_options, "authorities to check its clients");
}

// --- Names and protocols.

BOOST_AUTO_TEST_CASE(the_server_must_have_the_name_among_its_alternative_names) {
    scene in;
    in.give_server(in.lab.root.issue({.names = "DNS:*.shop.test,IP:10.1.2.3", .common_name = "common.test"}));
    for (const char* const name : {"till.shop.test", "TILL.shop.test.", "10.1.2.3"}) {
        in.greet(name);
        BOOST_TEST(in.is_connected(), name << ": " << in.lab.client.message);
    }
    BOOST_TEST(in.lab.server->session().server_name == "");
    for (const char* const name : {"shop.test", "a.till.shop.test", "common.test", "10.1.2.4"}) {
        in.greet(name);
        expect_error(in.lab.client, tls_errc::wrong_name, "it has *.shop.test, 10.1.2.3");
    }
    for (const char* const name : {"", ".", ".shop.test"}) {
        in.greet(name);
        expect_error(in.lab.client, errc::invalid_options, "expected a DNS name or an IP address");
    }
    in.give_server(in.lab.root.issue({.names = "URI:urn:server.test", .common_name = "server.test"}));
    in.greet();
    expect_error(in.lab.client, tls_errc::wrong_name, "it has no DNS name and no address");
}

BOOST_AUTO_TEST_CASE(an_ipv6_address_may_have_any_spelling_and_a_zone_but_no_brackets) {
    scene in;
    in.give_server(in.lab.root.issue({"IP:fe80::1"}));
    for (const char* const name : {"fe80::1", "FE80:0:0:0:0:0:0:0001", "fe80::1%eth0"}) {
        in.greet(name);
        BOOST_TEST_REQUIRE(in.is_connected(), name << ": " << in.lab.client.message);
        BOOST_TEST(in.lab.server->session().server_name == "");
    }
    in.greet("fe80::2%eth0");
    expect_error(in.lab.client, tls_errc::wrong_name, "it has fe80::1");
    for (const char* const name : {"[fe80::1]", "server.test:443", "127.0.0.1:443"}) {
        in.greet(name);
        expect_error(in.lab.client, errc::invalid_options, "without brackets or a port");
    }
}

BOOST_AUTO_TEST_CASE(a_server_presents_the_identity_for_which_the_client_asks) {
    scene in;
    in.lab.server_credentials.identities.push_back(in.lab.root.issue({"DNS:second.test"}));
    in.lab.server_context->replace(in.lab.server_credentials);
    for (const char* const name : {"second.test", "server.test", "127.0.0.1"}) {
        in.greet(name);
        BOOST_TEST(in.is_connected(), name << ": " << in.lab.client.message);
    }
}

BOOST_AUTO_TEST_CASE(the_server_selects_the_protocol_and_refuses_a_client_without_a_common_one) {
    scene in(tls_options{.protocols = {"chat/2", "chat/1"}});
    const auto offer = [&](std::vector<std::string> protocols) {
        in.lab.client_context.emplace(in.lab.client_credentials,
                                      tls_options{.protocols = std::move(protocols)});
        in.greet();
    };
    offer({"h2", "chat/1", "chat/2"});
    BOOST_TEST(in.lab.client->session().protocol == "chat/2");
    BOOST_TEST(in.lab.server->session().protocol == "chat/2");
    offer({});
    BOOST_TEST(in.lab.server->session().protocol == "");
    offer({"h2"});
    expect_error(in.lab.server, tls_errc::no_common_protocol, "");
    expect_error(in.lab.client, tls_errc::refused_by_peer, "no application protocol");
}

// --- Sessions and new credentials.

BOOST_AUTO_TEST_CASE(a_client_resumes_its_session_even_after_a_broken_connection) {
    scene in;
    in.greet();
    BOOST_TEST(!in.lab.client->session().is_resumed);
    for (int round = 0; round < 3; ++round) {
        in.lab.client->reset();
        in.greet();
        BOOST_TEST(in.lab.client->session().is_resumed);
        BOOST_TEST(in.lab.server->session().peer.value().has_dns_name("client.test"));
    }
    in.greet("other.test");
    expect_error(in.lab.client, tls_errc::wrong_name, "");

    scene never(tls_options{.resumes_sessions = false});
    never.greet();
    never.greet();
    BOOST_TEST(!never.lab.client->session().is_resumed);
}

BOOST_AUTO_TEST_CASE(a_session_is_not_resumed_once_its_certificate_has_expired) {
    for (const bool is_client : {true, false}) {
        scene in;
        (in.*(is_client ? &scene::give_client : &scene::give_server))(
            in.lab.root.issue({"DNS:server.test", -1h, 1min}));
        in.greet();
        in.around->run(sleep_task(61s));
        in.greet();
        expect_error(is_client ? in.lab.server : in.lab.client, tls_errc::certificate_expired, "");
    }
}

BOOST_AUTO_TEST_CASE(resuming_does_not_extend_the_life_of_a_session) {
    scene in;
    for (const bool is_resumed : {false, true, true, false, true}) {
        in.greet();
        BOOST_TEST(in.lab.client->session().is_resumed == is_resumed);
        in.around->run(sleep_task(50min));
    }
}

BOOST_AUTO_TEST_CASE(a_revoked_client_cannot_resume_its_session) {
    scene in;
    in.greet();
    in.lab.server_credentials.revocations =
        in.lab.root.revoke({in.lab.client_credentials.identities[0].certificates});
    in.lab.server_context->replace(in.lab.server_credentials);
    in.greet();
    expect_error(in.lab.server, tls_errc::certificate_revoked, "");
}

BOOST_AUTO_TEST_CASE(an_authority_is_replaced_in_three_steps_without_a_refusal) {
    scene in;
    const test_authority next("next root", in.around->here().wall_now());
    const auto change = [&](bool is_client, const std::function<void(tls_credentials&)>& step) {
        tls_credentials& own = is_client ? in.lab.client_credentials : in.lab.server_credentials;
        step(own);
        (is_client ? in.lab.client_context : in.lab.server_context)->replace(own);
        in.greet();
        BOOST_TEST(in.is_connected(), in.lab.client.message << in.lab.server.message);
    };
    const std::function<void(tls_credentials&)> steps[] = {
        [&](tls_credentials& own) { own.authorities += next.certificate(); },
        [&](tls_credentials& own) { own.identities = {next.issue({"DNS:server.test"})}; },
        [&](tls_credentials& own) { own.authorities = next.certificate(); }};
    for (const auto& step : steps) {
        change(true, step);
        change(false, step);
    }
    in.give_client(in.lab.root.issue({"DNS:client.test"}));
    in.greet();
    expect_error(in.lab.server, tls_errc::certificate_untrusted, "");
}

namespace {

task<> store_text(std::string path, std::string text) {
    file_options options;
    options.access = file_access::read_write;
    options.creation = file_creation::if_missing;
    options.truncate = true;
    file out = co_await file::open(path, options);
    co_await out.write_at(0, text);
}

task<> renew_step_by_step(tls_lab& lab, const testing::captured_log& log) {
    const tls_identity renewed = lab.root.issue({"DNS:server.test,DNS:renewed.test"});
    co_await sleep_for(5s);
    co_await lab.greet();
    tls_stream client = std::move(*lab.client);
    tls_stream server = std::move(*lab.server);
    BOOST_TEST(log.messages().empty());

    co_await store_text("/node.crt", renewed.certificates);
    co_await sleep_for(5s);
    BOOST_TEST(log.count("the present TLS credentials stay in use: expected a strong key that belongs") ==
               1U);
    co_await lab.greet();
    BOOST_TEST(!lab.client->session().peer.value().has_dns_name("renewed.test"));

    co_await store_text("/node.key", renewed.key);
    co_await sleep_for(5s);
    BOOST_TEST(log.count("new TLS credentials are in use") == 1U);
    co_await lab.greet();
    BOOST_TEST(lab.client->session().peer.value().has_dns_name("renewed.test"));

    const tls_identity early = lab.root.issue({"DNS:server.test", 30s});
    co_await store_text("/node.crt", early.certificates);
    co_await store_text("/node.key", early.key);
    co_await sleep_for(5s);
    BOOST_TEST(log.count("the certificate \"CN=leaf\" is not valid yet") == 1U);
    BOOST_TEST(lab.server_context->generation() == 1U);
    co_await sleep_for(15s);
    BOOST_TEST(lab.server_context->generation() == 2U);

    co_await client.write("still here");
    const std::string heard = co_await read_text(server, 10);
    BOOST_TEST(heard == "still here");
}

} // namespace

BOOST_AUTO_TEST_CASE(renewed_files_are_used_once_they_fit_together_and_open_streams_continue) {
    testing::captured_log log;
    loop_options logging;
    logging.log = log.options();
    scene in({}, logging);
    in.around->run(store_text("/node.crt", in.lab.server_credentials.identities[0].certificates));
    in.around->run(store_text("/node.key", in.lab.server_credentials.identities[0].key));
    in.around->run(store_text("/root.crt", in.lab.root.certificate()));
    const tls_files files{{{"/node.crt", "/node.key"}}, "/root.crt"};
    in.around->run(until_first(in.lab.server_context->watch(files, 1s), renew_step_by_step(in.lab, log)));
}

// --- Other peers.

namespace {

/// A client that uses OpenSSL directly, with one version of TLS. It has no certificate, and checks none.
class foreign_client {
public:
    foreign_client(int version, const char* ciphers)
        : ssl_(SSL_new(detail::allocated(SSL_CTX_new(TLS_method())).get())) {
        SSL_set_security_level(ssl_.get(), 0);
        SSL_set_min_proto_version(ssl_.get(), version);
        SSL_set_max_proto_version(ssl_.get(), version);
        SSL_set_cipher_list(ssl_.get(), ciphers);
        SSL_set_bio(ssl_.get(), BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
        SSL_set_connect_state(ssl_.get());
    }

    /// Sends "hi", and reads until the connection ends or is reset.
    task<> talk(stream socket) {
        for (bool has_written = false;;) {
            if (!has_written && SSL_do_handshake(ssl_.get()) == 1) {
                has_written = true;
                after_handshake(ssl_.get());
                SSL_write(ssl_.get(), "hi", 2);
            }
            std::array<char, 4096> buffer{};
            const int count = SSL_read(ssl_.get(), buffer.data(), buffer.size());
            heard.append(buffer.data(), static_cast<std::size_t>(std::max(count, 0)));
            while (BIO_pending(SSL_get_wbio(ssl_.get())) > 0) {
                const int size = BIO_read(SSL_get_wbio(ssl_.get()), buffer.data(), buffer.size());
                co_await socket.write(std::string_view(buffer.data(), static_cast<std::size_t>(size)));
            }
            const auto bytes = co_await as_result(socket.read_some());
            if (bytes.error() == std::errc::connection_reset || bytes->empty()) {
                co_return;
            }
            BIO_write(SSL_get_rbio(ssl_.get()), bytes->data(), static_cast<int>(bytes->size()));
        }
    }

    std::function<void(SSL*)> after_handshake = [](SSL*) {
    };
    std::string heard;

private:
    detail::owned<SSL> ssl_;
};

task<> answer(tls_stream& peer) {
    const std::string heard = co_await read_text(peer, 2);
    co_await peer.write(heard + " there");
    co_await peer.close();
}

task<> serve_one(tls_lab& lab, stream socket, std::optional<tls_session>& agreed) {
    co_await settle(tls_stream::accept(std::move(socket), *lab.server_context), lab.server);
    if (lab.server.peer) {
        agreed = lab.server->session();
        lab.server.code = co_await code_of(answer(*lab.server));
        lab.server.peer.reset();
    }
}

task<> meet(tls_lab& lab, std::function<task<>(stream)> client, std::optional<tls_session>& agreed) {
    connection ends = co_await connect_pair(lab.door);
    agreed.reset();
    co_await when_all(client(std::move(ends.client)), serve_one(lab, std::move(ends.server), agreed));
}

task<> skip_text(tls_stream& from, std::size_t size) {
    co_await read_text(from, size);
}

task<> refuse_many(tls_lab& lab) {
    std::vector<stream> strangers;
    for (int count = 0; count < 40; ++count) {
        connection ends = co_await connect_pair(lab.door);
        // A handshake message of an unknown type, which the server answers with an alert.
        co_await ends.client.write(std::string_view("\x16\x03\x01\0\x04\x63\0\0\0", 9));
        co_await settle(tls_stream::accept(std::move(ends.server), *lab.server_context), lab.server);
        strangers.push_back(std::move(ends.client));
    }
    loop& here = co_await this_loop();
    co_await sleep_for(200ms);
    BOOST_TEST(here.lingering_streams() == 40U);
    co_await sleep_for(6s);
    BOOST_TEST(here.lingering_streams() == 0U);
}

task<> say_and_wait(stream socket, std::string text) {
    co_await socket.write(text);
    try {
        co_await read_to_end(socket);
    } catch (const std::system_error& e) {
        // The server refuses plain text by its first bytes. If it closes before the rest has arrived, that is a reset.
        BOOST_TEST((e.code() == std::errc::connection_reset));
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(an_older_version_is_refused_unless_it_is_allowed_and_weak_ciphers_always_are) {
    scene in;
    std::optional<tls_session> agreed;
    const auto try_client = [&](tls_version oldest, int version, const char* ciphers) {
        in.lab.server_context.emplace(in.lab.server_credentials,
                                      tls_options{oldest, tls_client_certificates::ignored});
        foreign_client client(version, ciphers);
        in.around->run(meet(in.lab, std::bind_front(&foreign_client::talk, &client), agreed));
        return client.heard;
    };
    try_client(tls_version::v1_3, TLS1_2_VERSION, "DEFAULT");
    expect_error(in.lab.server, tls_errc::unsupported_version, "");
    try_client(tls_version::v1_2, TLS1_1_VERSION, "DEFAULT");
    expect_error(in.lab.server, tls_errc::unsupported_version, "");
    try_client(tls_version::v1_2, TLS1_2_VERSION, "ECDHE-ECDSA-AES128-SHA256");
    expect_error(in.lab.server, tls_errc::no_common_cipher, "");
    BOOST_TEST(try_client(tls_version::v1_2, TLS1_2_VERSION, "DEFAULT") == "hi there");
    BOOST_TEST((agreed.value().version == tls_version::v1_2));
}

BOOST_AUTO_TEST_CASE(a_few_key_updates_are_accepted_but_neither_many_nor_a_renegotiation) {
    scene in(tls_options{tls_version::v1_2, tls_client_certificates::ignored});
    std::optional<tls_session> agreed;
    const auto try_client = [&](int version, int messages) {
        foreign_client client(version, "DEFAULT");
        client.after_handshake = [=](SSL* ssl) {
            for (int count = 0; count < messages; ++count) {
                BOOST_TEST((version == TLS1_3_VERSION ? SSL_key_update(ssl, SSL_KEY_UPDATE_REQUESTED)
                                                      : SSL_renegotiate(ssl)) == 1);
                SSL_do_handshake(ssl);
            }
        };
        in.around->run(meet(in.lab, std::bind_front(&foreign_client::talk, &client), agreed));
        return client.heard;
    };
    BOOST_TEST(try_client(TLS1_3_VERSION, 32) == "hi there");
    try_client(TLS1_3_VERSION, 33);
    expect_error(in.lab.server, tls_errc::protocol_violation, "");
    try_client(TLS1_2_VERSION, 1);
    expect_error(in.lab.server, tls_errc::protocol_violation, "");
}

BOOST_AUTO_TEST_CASE(refused_clients_get_time_to_read_the_alert_but_cannot_keep_their_sockets) {
    scene in;
    in.around->run(refuse_many(in.lab));
}

BOOST_AUTO_TEST_CASE(the_key_is_replaced_after_its_number_of_records) {
    scene in(tls_options{.records_per_key = 32});
    in.greet();
    const std::string record(16'384, 'x');
    std::vector<std::size_t> with_update;
    for (std::size_t number = 2; number <= 24 + 2 * 32; ++number) {
        const std::size_t before = in.lab.client->queued_bytes();
        BOOST_TEST_REQUIRE(in.lab.client->try_write(bytes_of(record)));
        if (in.lab.client->queued_bytes() - before > record.size() + 22) {
            with_update.push_back(number);
        }
        in.around->run(skip_text(*in.lab.server, record.size()));
    }
    BOOST_TEST(with_update == (std::vector<std::size_t>{33, 65}));
}

BOOST_AUTO_TEST_CASE(a_client_that_speaks_plain_text_or_stalls_is_refused) {
    scene in(tls_options{.handshake_timeout = 3s});
    std::optional<tls_session> agreed;
    const auto say = [&](const std::string& text) {
        const monotonic_time began = in.around->here().now();
        in.around->run(
            meet(in.lab, [&](stream socket) { return say_and_wait(std::move(socket), text); }, agreed));
        return std::chrono::floor<std::chrono::seconds>(in.around->here().now() - began).count();
    };
    for (const char* const text : {"*1\r\n$4\r\nPING\r\n", "GET / HTTP/1.1\r\n\r\n"}) {
        BOOST_TEST(say(text) == 0);
        expect_error(in.lab.server, tls_errc::not_tls, "TLS handshake with ");
    }
    for (const char* const text : {"", "\x16\x03\x01\x02\x01half of a record"}) {
        BOOST_TEST(say(text) == 3);
        expect_error(in.lab.server, tls_errc::handshake_timed_out, "TLS handshake with ");
    }
}

// --- Closing, waiting, and other users of OpenSSL.

namespace {

/// Reads at the end of the stream until another task has had its turn.
task<> read_until_set(tls_stream& from, const bool& flag) {
    for (int count = 0; !flag && count < 10'000; ++count) {
        co_await from.read_some();
    }
    BOOST_TEST(flag);
}

task<> set_after_yield(bool& flag) {
    co_await yield();
    flag = true;
}

task<> read_beyond_end(tls_lab& lab) {
    co_await lab.client->shutdown_send();
    co_await lab.server->read_some();
    bool has_run = false;
    co_await when_all(read_until_set(*lab.server, has_run), set_after_yield(has_run));
}

/// Passes on a byte every 2 ms, so that there is a pause at each position of a record.
task<> dribble(stream& from, stream& to) {
    std::array<std::byte, 1> piece{};
    for (;;) {
        const std::size_t size = co_await from.read(piece);
        co_await to.write(std::span(piece).first(size));
        co_await sleep_for(2ms);
    }
}

task<> read_one_byte(tls_stream& from, std::string& into) {
    const std::string one = co_await with_deadline(read_text(from, 1), 1ms);
    into += one;
}

task<> read_impatiently(tls_lab& lab, stream client, stream server,
                        const std::function<void()>& before_read) {
    co_await when_all(
        settle(tls_stream::connect(std::move(client), *lab.client_context, "server.test"), lab.client),
        settle(tls_stream::accept(std::move(server), *lab.server_context), lab.server));
    const std::string text = text_of(pattern(200, 1));
    co_await lab.client->write(text);
    std::string arrived;
    int timeouts = 0;
    while (arrived.size() < text.size() && timeouts < 1000) {
        before_read();
        const std::error_code code = co_await code_of(read_one_byte(*lab.server, arrived));
        timeouts += code ? 1 : 0;
    }
    BOOST_TEST((arrived == text));
    BOOST_TEST(timeouts > 50);
}

task<> read_through_slow_relay(tls_lab& lab, std::function<void()> before_read) {
    connection near = co_await connect_pair(lab.door);
    connection far = co_await connect_pair(lab.door);
    co_await when_any(read_impatiently(lab, std::move(near.client), std::move(far.server), before_read),
                      dribble(near.server, far.client), dribble(far.client, near.server));
}

} // namespace

BOOST_AUTO_TEST_CASE(a_task_that_reads_on_after_the_end_does_not_block_the_loop) {
    scene in;
    in.greet();
    in.around->run(read_beyond_end(in.lab));
}

BOOST_AUTO_TEST_CASE(a_read_that_is_cancelled_within_a_record_loses_nothing) {
    scene in;
    in.around->run(read_through_slow_relay(in.lab, [] {}));
}

// OpenSSL before 3.0.14 does not check this itself.
BOOST_AUTO_TEST_CASE(a_stream_keeps_its_part_of_a_record_while_others_of_its_context_are_busy) {
    scene in;
    in.greet();
    const tls_end idle = std::move(in.lab.client);
    tls_end busy = std::move(in.lab.server);
    in.around->run(read_through_slow_relay(in.lab, [&] { BOOST_TEST(busy->try_write(bytes_of("x"))); }));
}

BOOST_AUTO_TEST_CASE(idle_streams_hold_no_buffers_for_records) {
    scene in;
    std::vector<std::pair<tls_end, tls_end>> pairs;
    while (pairs.size() < 20) {
        in.around->run(in.lab.connect("server.test"));
        pairs.emplace_back(std::move(in.lab.client), std::move(in.lab.server));
    }
    // The first exchange allocates the buffers that each context keeps.
    in.around->run(exchange_greetings(pairs.back().first, pairs.back().second));
    in.around->run(sleep_task(1s));
    const std::size_t before = testing::heap_in_use_bytes();
    for (auto& [client, server] : pairs) {
        in.around->run(exchange_greetings(client, server));
        in.around->run(sleep_task(1s));
    }
    // Each pair would hold four buffers of 16 KiB.
    BOOST_TEST(testing::heap_in_use_bytes() < before + pairs.size() * 8 * 1024);
}

BOOST_AUTO_TEST_CASE(errors_in_the_queue_of_openssl_pass_neither_into_a_stream_nor_out_of_it) {
    scene in;
    // A read that finds only a part of a record asks OpenSSL why it has got no data.
    in.around->run(read_through_slow_relay(in.lab, [] { ERR_raise(ERR_LIB_SSL, SSL_R_BAD_LENGTH); }));

    in.give_server(in.lab.root.self_signed({"DNS:server.test"}));
    in.greet();
    expect_error(in.lab.server, tls_errc::refused_by_peer, "");
    BOOST_TEST(ERR_peek_error() == 0U);
}

// --- A hostile relay.

namespace {

/// Passes bytes on, and tampers with them once.
class tampering_relay {
public:
    explicit tampering_relay(std::uint64_t seed)
        : random_(seed, "relay"), left_(random_.below(random_.below(2) == 0 ? 2'000 : 40'000)) {}

    task<> forward(stream& from, stream& to) {
        for (;;) {
            const std::span<const std::byte> bytes = co_await from.read_some();
            if (bytes.empty()) {
                break;
            }
            const std::string text = tampered(text_of(bytes));
            co_await to.write(text);
        }
        co_await to.shutdown_send();
    }

    bool has_tampered = false;

private:
    [[nodiscard]] std::string tampered(std::string text) {
        if (has_tampered || left_ >= text.size()) {
            left_ -= has_tampered ? 0 : text.size();
            return text;
        }
        const std::string original = text;
        const auto part = text.begin() + static_cast<std::ptrdiff_t>(left_);
        const std::size_t size = random_.between(1, text.size() - left_);
        switch (random_.below(4)) {
        case 0:
            *part = static_cast<char>(*part ^ 1 << random_.below(8));
            break;
        case 1:
            text.erase(left_, size);
            break;
        case 2:
            text.insert(left_, original.substr(left_, size));
            break;
        default:
            std::rotate(part, part + static_cast<std::ptrdiff_t>(size / 2),
                        part + static_cast<std::ptrdiff_t>(size));
        }
        has_tampered = text != original;
        left_ = 0;
        return text;
    }

    sim::random_source random_;
    std::size_t left_;
};

/// Sends a text in records of many sizes, and reads the peer's text.
task<> exchange_text(task<tls_stream> handshake, const std::string& text, std::string& arrived) {
    tls_stream peer = co_await std::move(handshake);
    for (std::size_t at = 0, size = 1; at < text.size(); at += size, size *= 3) {
        co_await peer.write(std::string_view(text).substr(at, size));
        co_await peer.flush();
    }
    co_await peer.shutdown_send();
    co_await read_to_end(peer, arrived);
}

task<> relay_once(tls_lab& lab, std::uint64_t seed, int& ended) {
    connection near = co_await connect_pair(lab.door);
    connection far = co_await connect_pair(lab.door);
    tampering_relay relay(seed);
    const std::string text = text_of(pattern(20'000, seed));
    std::array<std::string, 2> arrived;
    const auto results = co_await when_all(
        code_of(exchange_text(tls_stream::connect(std::move(near.client), *lab.client_context, "server.test"),
                              text, arrived[0])),
        code_of(
            exchange_text(tls_stream::accept(std::move(far.server), *lab.server_context), text, arrived[1])),
        code_of(relay.forward(near.server, far.client)), code_of(relay.forward(far.client, near.server)));
    const auto& [at_client, at_server, upwards, downwards] = results;
    BOOST_TEST_CONTEXT("seed " << seed) {
        BOOST_TEST((at_client ? text.starts_with(arrived[0]) : arrived[0] == text));
        BOOST_TEST((at_server ? text.starts_with(arrived[1]) : arrived[1] == text));
        BOOST_TEST((relay.has_tampered || (!at_client && !at_server)));
    }
    ended += at_client || at_server ? 1 : 0;
}

} // namespace

BOOST_AUTO_TEST_CASE(a_relay_that_flips_drops_repeats_or_reorders_bytes_can_only_end_the_connection) {
    const char* const given = std::getenv("PHOENIX_TEST_ROUNDS");
    const int rounds = given != nullptr ? std::stoi(given) : 100;
    const std::uint64_t first = testing::random_seed();
    scene in;
    int ended = 0;
    for (int round = 0; round < rounds; ++round) {
        in.around->run(relay_once(in.lab, first + round, ended));
    }
    BOOST_TEST(ended > rounds / 2);
}

BOOST_AUTO_TEST_SUITE_END()
