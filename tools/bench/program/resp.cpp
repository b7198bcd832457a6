// The workload `resp`: the client sends requests to a Redis-compatible server. No phoenix-bench server is needed.
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/result.hpp>
#include <phoenix/net/shielded.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/net/with_scope.hpp>

#include <bench/program/exchange.hpp>
#include <bench/program/resp_requests.hpp>
#include <bench/program/resp_server.hpp>
#include <bench/program/workloads.hpp>
#include <bench/workloads/workload.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <exception>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

#include <strings.h>
#include <sys/socket.h>

namespace phoenix::bench {

namespace {

struct redis_run {
    client_run& test;
    /// Capacity for all connections is reserved in advance, so that the streams never move.
    std::vector<net::any_stream> peers = {};
};

/// Opens a connection that is ready for requests.
net::task<net::any_stream> connect_to_redis(client_run* test) {
    auto& server = dynamic_cast<redis_server&>(test->server);
    net::stream socket = co_await server.connect();
    resp_client::connection made = co_await server.log_in(std::move(socket));
    co_return std::move(made.stream());
}

/// Runs a command for each key, with many requests at a time. The command must contain `__key__` once.
net::task<> run_for_all_keys(client_run* test, std::string command) {
    constexpr std::size_t batch_bytes = 64 * 1024;
    constexpr std::chrono::seconds silence_max(10);
    net::any_stream peer = co_await connect_to_redis(test);
    request_text request(command, test->wanted.bytes);
    random_values values(test->here.random());
    resp_client::reply_parser replies;
    for (std::uint64_t key = 0; key < test->wanted.objects;) {
        std::string batch;
        for (; key < test->wanted.objects && batch.size() < batch_bytes; ++key) {
            request.write(request.keys.front(), key);
            request.renew_values(values);
            batch += request.bytes;
            replies.expect(1);
        }
        co_await peer.write(batch);
        while (replies.missing() > 0) {
            const std::span<const std::byte> data =
                co_await net::with_deadline(peer.read_some(), silence_max);
            if (data.empty()) {
                throw std::runtime_error("the server has closed a connection");
            }
            (void)replies.count(data);
            test->seen.prepared();
        }
    }
    co_await peer.close();
}

/// Waits until the server has executed all requests that were sent, and has closed the connection.
net::task<> finish(net::any_stream* peer) {
    try {
        const auto ended = co_await net::as_result(peer->shutdown_send());
        if (ended.error() == net::errc::closed) {
            // The end of the test has cut a request short. The server still executes the earlier ones.
            ::shutdown(peer->socket().native_descriptor(), SHUT_WR);
        } else {
            ended.value();
        }
        for (bool is_open = true; is_open;) {
            const std::span<const std::byte> data = co_await peer->read_some();
            is_open = !data.empty();
        }
    } catch (const std::system_error& e) {
        if (e.code() == net::errc::canceled) {
            throw;
        }
        // The connection has failed, so the server executes no more requests from it.
    }
}

/// Deletes the keys that the test has written.
net::task<> clean_up(redis_run* run) {
    constexpr std::chrono::seconds finish_max(10);
    client_run* const test = &run->test;
    try {
        std::vector<net::task<>> ends;
        for (net::any_stream& each : run->peers) {
            ends.push_back(finish(&each));
        }
        co_await net::with_deadline(net::when_all(std::move(ends)), finish_max);
        co_await run_for_all_keys(test, "UNLINK __key__");
    } catch (const std::exception& e) {
        if (test->seen.messages() > 0) {
            test->here.log(net::log_level::error, "bench.resp", "keys_left",
                           fmt::format("could not delete the keys '{}*': {}", redis_key_prefix, e.what()));
        }
    }
}

net::task<> request_on_one_connection(redis_run* run, std::uint64_t number) {
    net::any_stream made = co_await connect_to_redis(&run->test);
    net::any_stream& peer = run->peers.emplace_back(std::move(made));
    redis_requests all(run->test.wanted, run->test.here.random());
    co_await exchange(&run->test, &peer, &all, number);
}

/// True if the first command is a read. In that case, the keys must be written before the test.
bool reads_first(const plan& wanted) {
    const std::string& first = wanted.commands.front();
    const auto starts_with = [&](std::string_view start) {
        return ::strncasecmp(first.c_str(), start.data(), start.size()) == 0;
    };
    return starts_with("GET __key__") || starts_with("MGET __key__");
}

net::task<> request_on_all_connections(net::scope& children, redis_run* run) {
    if (reads_first(run->test.wanted)) {
        co_await run_for_all_keys(&run->test, "SET __key__ __data__");
    }
    for (std::uint64_t number = 0; number < run->test.wanted.parallel; ++number) {
        children.spawn(request_on_one_connection(run, number));
    }
    co_await children.join();
}

net::task<> drive_redis(client_run* test) {
    redis_run run{*test};
    run.peers.reserve(test->wanted.parallel);
    std::exception_ptr failure;
    try {
        co_await net::with_scope(&request_on_all_connections, &run);
    } catch (const resp_client::error_reply& e) {
        failure = std::make_exception_ptr(refusal_error(e));
    } catch (...) {
        failure = std::current_exception();
    }
    // The test ends by being cancelled, so the deletion of its keys must be shielded from cancellation.
    const bool has_keys = std::ranges::any_of(
        test->wanted.commands, [](const std::string& each) { return each.contains("__key__"); });
    if (has_keys) {
        net::event cancelled;
        co_await net::shielded(clean_up(&run), cancelled);
    }
    if (failure) {
        std::rethrow_exception(failure);
    }
}

net::task<std::unique_ptr<far_side>> reach_resp(const plan* wanted, std::string address) {
    for (const std::string& each : wanted->commands) {
        (void)request_text(each, 0);
    }
    const login_settings& login = wanted->login;
    return redis_server::open(std::move(address), {.password_file = login.password_file,
                                                   .uses_tls = login.uses_tls,
                                                   .authority_file = login.authority_file,
                                                   .certificate_file = login.certificate_file,
                                                   .key_file = login.key_file,
                                                   .server_name = login.server_name});
}

} // namespace

constinit const workload resp_workload{
    .name = "resp",
    .summary = "requests to a Redis-compatible server, which needs no phoenix-bench",
    .unit = "requests",
    .default_port = 6379,
    .drive = &drive_redis,
    .reach = &reach_resp,
};

} // namespace phoenix::bench
