// The same code transfers data over TCP, Unix sockets and TLS, and a receiver notices when its TLS sender has failed.
#include <phoenix/net/byte_stream.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/line_reader.hpp>
#include <phoenix/net/offload.hpp>
#include <phoenix/net/result.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/tls/any_stream.hpp>
#include <phoenix/net/tls/serve.hpp>

#include "../exception_count.hpp"
#include "../temporary_folder.hpp"
#include "suite.hpp"
#include "tls_pair.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <chrono>
#include <cstdlib>
#include <fstream>
#include <iterator>
#include <stdexcept>

#include <sys/socket.h>

namespace phoenix::net::conformance::transfers {

namespace {

using namespace std::chrono_literals;

static_assert(byte_stream<stream> && byte_stream<tls_stream> && byte_stream<any_stream>);
static_assert(!byte_stream<listener>);

[[nodiscard]] loop_options quiet() {
    return {.log = {.level = log_level::error}};
}

[[nodiscard]] task<tls_stream> connect_securely(tls_lab& lab) {
    stream socket = co_await connect(lab.door.local_endpoint());
    co_return co_await tls_stream::connect(std::move(socket), *lab.client_context, "server.test");
}

// --- One protocol on each kind of stream.

/// Answers a header of four bytes with a line, and then echoes the rest.
template <byte_stream Stream>
task<> answer_header(Stream peer) {
    std::array<std::byte, 4> header{};
    co_await peer.read_exactly(header);
    co_await peer.write(text_of(header) + "\n");
    co_await peer.flush();
    const std::uint64_t copied = co_await copy(peer, peer);
    co_await peer.write(std::to_string(copied) + "\n");
    co_await peer.close();
}

template <byte_stream Stream>
task<> send_request(Stream& peer, const std::string& text) {
    co_await peer.write(text);
    co_await peer.shutdown_send();
}

task<> collect_lines(line_reader& lines, std::vector<std::string>& into) {
    for (;;) {
        const auto line = co_await lines.next();
        if (!line) {
            co_return;
        }
        into.emplace_back(*line);
    }
}

template <byte_stream Stream>
task<> ask_for_echo(Stream peer) {
    // Longer than a TLS record.
    const std::string long_line(40'000, 'x');
    const std::string request = "headone\n" + long_line + "\n";
    line_reader lines(peer);
    std::vector<std::string> found;
    co_await when_all(send_request(peer, request), collect_lines(lines, found));
    BOOST_TEST((found == std::vector<std::string>{"head", "one", long_line, "40005"}));
}

template <class Plain, class Secure>
task<> serve_both_kinds(endpoint where) {
    loop& here = co_await this_loop();
    tls_lab lab(here);
    lab.door = listener(here, where);
    scope servers(here);
    servers.spawn(serve(lab.door, &answer_header<Plain>));
    stream plain = co_await connect(lab.door.local_endpoint());
    co_await ask_for_echo<Plain>(std::move(plain));
    co_await servers.close();

    scope secure_servers(here);
    secure_servers.spawn(serve(lab.door, *lab.server_context, &answer_header<Secure>));
    // Neither a silent client nor a failed handshake holds up the others.
    const stream silent = co_await connect(lab.door.local_endpoint());
    co_await dial(lab.door.local_endpoint());
    tls_stream secure = co_await connect_securely(lab);
    co_await ask_for_echo<Secure>(std::move(secure));
    co_await secure_servers.close();
}

// --- Failures as values.

template <byte_stream Stream>
task<> fail_in_each_way(Stream near, Stream far) {
    testing::exception_count thrown;
    line_reader lines(near);
    std::array<std::byte, 4> some{};
    const auto line = co_await as_result(with_deadline(lines.next(), 1ms));
    check_code(line.error(), errc::timed_out);
    const auto exact = co_await as_result(with_deadline(near.read_exactly(some), 1ms));
    check_code(exact.error(), errc::timed_out);
    const auto copied = co_await as_result(with_deadline(copy(near, near), 1ms));
    check_code(copied.error(), errc::timed_out);

    // The write of this copy waits for room, and so never begins.
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0), narrow_listener());
    connection other = co_await connect_pair(door);
    co_await far.write("kept");
    const std::string large(4'000'000, 'x');
    other.client.enqueue(bytes_of(large));
    const auto blocked = co_await as_result(with_deadline(copy(near, other.client), 20ms));
    check_code(blocked.error(), errc::timed_out);
    other.client.reset();
    co_await with_deadline(near.read_exactly(some), 1s);
    BOOST_TEST(text_of(some) == "kept");

    co_await far.write("ab");
    co_await far.shutdown_send();
    const auto ended = co_await as_result(near.read_exactly(some));
    check_code(ended.error(), errc::end_of_stream);
    const auto half_a_line = co_await as_result(lines.next());
    check_code(half_a_line.error(), errc::end_of_stream);

    const auto written = co_await as_result(with_deadline(near.write(large), 20ms));
    check_code(written.error(), errc::timed_out);
    const auto next = co_await as_result(near.write("more"));
    check_code(next.error(), errc::closed);
    const auto shut_down = co_await as_result(near.shutdown_send());
    check_code(shut_down.error(), errc::closed);
    const auto closed = co_await as_result(near.close());
    check_code(closed.error(), errc::closed);
    const auto late = co_await as_result(near.read(some));
    check_code(late.error(), errc::closed);
    for (;;) {
        const auto data = co_await as_result(far.read_some());
        if (!data || data->empty()) {
            check_code(data.error(), std::errc::connection_reset);
            break;
        }
    }
    BOOST_TEST((thrown.stop() == 0U || !testing::examines_without_throwing), thrown.report());
}

template <class Plain, class Secure>
task<> fail_on_both_kinds() {
    loop& here = co_await this_loop();
    tls_lab lab(here, tls_options(), narrow_listener());
    connection plain = co_await connect_pair(lab.door, narrow());
    co_await fail_in_each_way<Plain>(std::move(plain.client), std::move(plain.server));
    co_await lab.greet();
    co_await fail_in_each_way<Secure>(std::move(*lab.client), std::move(*lab.server));
}

task<> read_into_truncation(tls_stream peer, event& has_ended) {
    const auto data = co_await as_result(peer.read_some());
    check_code(data.error(), tls_errc::truncated);
    has_ended.set();
}

task<> serve_without_exceptions() {
    loop& here = co_await this_loop();
    tls_lab lab(here);
    testing::exception_count thrown;
    event has_ended;
    const auto handler = [&has_ended](tls_stream peer) {
        return read_into_truncation(std::move(peer), has_ended);
    };
    scope servers(here);
    servers.spawn(serve(lab.door, *lab.server_context, handler));
    const stream silent = co_await connect(lab.door.local_endpoint());
    co_await dial(lab.door.local_endpoint());
    co_await connect_securely(lab);
    co_await has_ended.wait();
    co_await servers.close();
    BOOST_TEST((thrown.stop() == 0U || !testing::examines_without_throwing), thrown.report());
}

// --- Senders that fail.

enum class fate { finishes, throws, times_out, is_stopped };

constexpr fate all_fates[] = {fate::finishes, fate::throws, fate::times_out, fate::is_stopped};

/// Sends an answer without a length, so that only its end shows whether it is complete.
task<> send_rows(tls_stream peer, fate end, scope& servers) {
    line_reader request(peer);
    for (bool has_ended = false; !has_ended;) {
        const auto line = co_await request.next();
        has_ended = line.value_or("").size() <= 1;
    }
    co_await peer.write("HTTP/1.0 200 OK\r\n\r\nfirst row\n");
    if (end == fate::throws) {
        throw std::runtime_error("the disk has failed");
    }
    if (end == fate::times_out) {
        co_await with_deadline(sleep_for(1h), 1ms);
    }
    if (end == fate::is_stopped) {
        servers.cancel();
        co_await sleep_for(1h);
    }
    co_await peer.write("last row\n");
    co_await peer.close();
}

[[nodiscard]] task<> serve_rows(tls_lab& lab, fate end, scope& servers) {
    return serve(lab.door, *lab.server_context,
                 [end, &servers](tls_stream peer) { return send_rows(std::move(peer), end, servers); });
}

task<> download(fate end) {
    loop& here = co_await this_loop();
    tls_lab lab(here);
    scope servers(here);
    servers.spawn(serve_rows(lab, end, servers));
    tls_stream peer = co_await connect_securely(lab);
    co_await peer.write("GET / HTTP/1.0\r\n\r\n");
    std::string rows;
    const std::error_code code = co_await code_of(read_to_end(peer, rows));
    BOOST_TEST((code == (end == fate::finishes ? std::error_code() : make_error_code(tls_errc::truncated))));
    BOOST_TEST(rows.ends_with(end == fate::finishes ? "last row\n" : "first row\n"));
    co_await servers.close();
}

/// Uses the sockets below TLS, since tls_stream::shutdown_send() does not end the connection's side.
task<> download_after_half_close() {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    connection ends = co_await connect_pair(door, narrow());
    co_await ends.client.shutdown_send();
    // More than the client's buffer holds, so that a part waits in the server's kernel.
    const std::string sent(20'000, 'x');
    ends.server.set_incomplete(true);
    ends.server.enqueue(std::as_bytes(std::span(sent)));
    {
        const stream failed = std::move(ends.server);
    }
    co_await sleep_for(20ms);
    std::size_t received = 0;
    for (;;) {
        const auto data = co_await as_result(ends.client.read_some());
        if (!data || data->empty()) {
            check_code(data.error(), std::errc::connection_reset);
            break;
        }
        received += data->size();
    }
    BOOST_TEST(received == sent.size());
}

/// The kernel must reset the connection of a process that dies, which closes the socket without any help.
task<> check_kernel_resets() {
    loop& here = co_await this_loop();
    tls_lab lab(here);
    co_await lab.greet();
    const auto resets = [&lab] {
        linger found{};
        socklen_t size = sizeof found;
        BOOST_TEST(::getsockopt(lab.server->socket().native_descriptor(), SOL_SOCKET, SO_LINGER, &found,
                                &size) == 0);
        return found.l_onoff != 0 && found.l_linger == 0;
    };
    BOOST_TEST(resets());
    co_await lab.server->shutdown_send();
    BOOST_TEST(!resets());
}

[[nodiscard]] bool succeeds(const std::string& command) {
    return std::system(command.c_str()) ==
           0; // NOLINT(concurrency-mt-unsafe,cert-env33-c): one call at a time
}

/// `command` finds the server's address in $server, and its authority in authority.crt.
task<> download_with(std::string command, fate end) {
    loop& here = co_await this_loop();
    tls_lab lab(here, {.client_certificates = tls_client_certificates::ignored});
    const testing::temporary_folder folder;
    std::ofstream(folder / "authority.crt") << lab.root.certificate();
    scope servers(here);
    servers.spawn(serve_rows(lab, end, servers));
    const std::string script = "cd '" + folder.path() +
                               "' && server=" + lab.door.local_endpoint().to_string() + " && " + command +
                               " >output 2>&1";
    const auto run = [&script] {
        return succeeds(script);
    };
    const bool has_succeeded = co_await offload(run);
    co_await servers.close();
    std::ifstream file(folder / "output");
    const std::string output(std::istreambuf_iterator<char>(file), {});
    BOOST_TEST_CONTEXT(command << " with fate " << static_cast<int>(end) << " printed: " << output) {
        BOOST_TEST(has_succeeded == (end == fate::finishes));
        BOOST_TEST(output.contains("first row"));
    }
}

void download_with_program(const driver_row& row, const std::string& program, const std::string& command) {
    if (!succeeds("command -v " + program + " >/dev/null")) {
        BOOST_WARN_MESSAGE(false, "left out: " << program << " is not installed");
        return;
    }
    for (const fate end : all_fates) {
        row.open(quiet())->run(download_with(command, end));
    }
}

} // namespace

CONFORMANCE_CASE(lines_exact_reads_copies_and_serve_work_with_and_without_tls, needs_nothing) {
    row.open(quiet())->run(serve_both_kinds<stream, tls_stream>(endpoint::loopback_v4(0)));
    row.open(quiet())->run(serve_both_kinds<any_stream, any_stream>(endpoint::loopback_v4(0)));
}

CONFORMANCE_CASE(lines_exact_reads_copies_and_serve_work_on_unix_sockets, needs_kernel) {
    const testing::temporary_folder folder;
    row.open(quiet())->run(serve_both_kinds<stream, tls_stream>(endpoint::unix_path(folder / "socket")));
}

CONFORMANCE_CASE(all_kinds_of_stream_report_their_failures_without_an_exception, needs_nothing) {
    row.open(quiet())->run(fail_on_both_kinds<stream, tls_stream>());
    row.open(quiet())->run(fail_on_both_kinds<any_stream, any_stream>());
    row.open(quiet())->run(serve_without_exceptions());
}

CONFORMANCE_CASE(a_tls_transfer_ends_cleanly_only_if_its_sender_has_finished, needs_nothing) {
    for (const fate end : all_fates) {
        row.open(quiet())->run(download(end));
    }
}

CONFORMANCE_CASE(an_incomplete_stream_delivers_its_data_to_a_peer_that_has_ended_its_side, needs_nothing) {
    row.open(quiet())->run(download_after_half_close());
}

CONFORMANCE_CASE(the_death_of_a_tls_sender_resets_its_connection_unless_it_has_finished, needs_kernel) {
    row.open(quiet())->run(check_kernel_resets());
}

CONFORMANCE_CASE(curl_reports_an_error_only_if_the_sender_has_failed, needs_kernel) {
    download_with_program(row, "curl", "curl -q -sS --noproxy '*' --cacert authority.crt https://$server/");
}

CONFORMANCE_CASE(openssl_s_client_reports_an_error_only_if_the_sender_has_failed, needs_kernel) {
    download_with_program(
        row, "openssl",
        R"(printf 'GET /\n\n' | openssl s_client -quiet -CAfile authority.crt -connect $server)");
}

} // namespace phoenix::net::conformance::transfers
