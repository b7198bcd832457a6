#include <bench/runner/control.hpp>

#include <phoenix/bench/run.hpp>
#include <phoenix/config.hpp>
#include <phoenix/net/connect.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/sleep.hpp>

#include <bench/report/text.hpp>

#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>
#include <boost/json/value_to.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <stdexcept>
#include <system_error>
#include <utility>

#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

namespace phoenix::bench {

namespace {

using namespace std::chrono_literals;
namespace json = boost::json;

json::object checked(std::string_view line) {
    json::object reply = parse_line(line);
    if (const json::value* const error = reply.if_contains("error")) {
        throw std::runtime_error("the server says: " + printable(json::value_to<std::string>(*error)));
    }
    return reply;
}

/// Waits for a reply, which the server should send at once. `address` is only used in error messages.
net::task<json::object> next_reply(net::line_reader* replies, std::string address) {
    const std::string if_silent =
        "the server at " + address +
        " does not reply: check the network, and that this program runs there with -s";
    const std::optional<std::string_view> line = co_await next_line(replies, if_silent);
    if (!line) {
        throw std::runtime_error("the server at " + address + " has ended the test");
    }
    co_return checked(*line);
}

} // namespace

net::stream_options connection_options() noexcept {
    net::stream_options made;
    made.keepalive = net::keepalive_options{.idle = 3s, .interval = 1s, .count = 3};
    made.user_timeout = 6s;
    return made;
}

std::string stall_advice(const plan& wanted) {
    const bool has_disks = wanted.workload == "durable" || wanted.workload == "raft";
    return std::string(
               "check that frames of full size are not too large for the path (compare the MTU of both "
               "machines and of the switches), ") +
           (has_disks ? "that both disks work, " : "") + "and that no firewall drops packets";
}

std::string timeout_text(const plan& wanted) {
    return "a connection has timed out: if the other machine is still running, " + stall_advice(wanted);
}

std::string type_signature(const detail::erased_type& type) {
    replication::type_registry types;
    type.add(types, replication::durability::interval);
    const replication::object_type& added = type.find(types);
    // A side without `read` would wait for records that the other side never writes.
    const std::string encoding = added.shape() + (type.read_payload ? " with payloads" : "");
    return fmt::format("{} (encoding {:016x})", type.name,
                       replication::type_fingerprint(encoding, added.version()));
}

net::task<std::optional<std::string_view>> next_line(net::line_reader* lines, std::string if_silent) {
    try {
        co_return co_await net::with_deadline(lines->next(), silence_max);
    } catch (const std::system_error& error) {
        if (error.code() != net::errc::timed_out) {
            throw;
        }
        throw std::runtime_error(if_silent);
    }
}

net::task<> send_line(net::stream* to, json::object content) {
    const std::string line = json::serialize(content) + "\n";
    co_await to->write(line);
}

json::object parse_line(std::string_view line) {
    boost::system::error_code failed;
    json::value parsed = json::parse(line, failed);
    if (failed || !parsed.is_object()) {
        constexpr std::size_t shown = 60;
        throw std::runtime_error(
            "expected a line with a JSON object, as phoenix-bench sends it, found '" +
            printable(line.substr(0, shown)) + "'" +
            (line.starts_with("-ERR") ? ": for a Redis port, choose the workload resp" : ""));
    }
    return std::move(parsed.as_object());
}

net::task<std::unique_ptr<controlled_server>> controlled_server::open(const plan* wanted,
                                                                      std::string address) {
    net::stream steering = co_await net::connect_to(address, connection_options());
    auto made = std::make_unique<controlled_server>(std::move(address), std::move(steering));
    json::object request{{"program", "phoenix-bench " PHOENIX_VERSION_STRING}, {"plan", wanted->to_json()}};
    if (wanted->has_objects()) {
        request["type"] = type_signature(*wanted->type);
    }
    made->hello_ = co_await made->ask(std::move(request));
    co_return made;
}

net::task<json::object> controlled_server::ask(json::object request) {
    const net::semaphore::permit mine = co_await turn_.acquire();
    co_await send_line(&steering_, std::move(request));
    co_return co_await next_reply(&replies_, address_);
}

net::task<net::stream> controlled_server::connect() {
    net::stream made = co_await net::connect(peer(), connection_options());
    json::object request{{"connection", hello_.at("connection")}};
    co_await send_line(&made, std::move(request));
    {
        net::line_reader replies(made);
        const json::object accepted = co_await next_reply(&replies, address_);
    }
    co_return made;
}

net::task<> controlled_server::keep_alive() {
    for (;;) {
        co_await net::sleep_for(silence_max / 5);
        json::object request{{"clock", true}};
        const json::object reply = co_await ask(std::move(request));
    }
}

net::task<> controlled_server::end() {
    json::object request{{"end", true}};
    const json::object reply = co_await ask(std::move(request));
}

net::task<std::optional<sample>> controlled_server::take_sample(bool is_first) {
    json::object request{{"sample", true}, {"first", is_first}};
    const json::object reply = co_await ask(std::move(request));
    co_return sample::from_json(reply);
}

std::uint64_t connections_max() noexcept {
    // Reserved for the standard streams, the loop, listeners, and connections that are being refused.
    constexpr rlim_t others = 32;
    rlimit limit{};
    ::getrlimit(RLIMIT_NOFILE, &limit);
    limit.rlim_cur = limit.rlim_max;
    ::setrlimit(RLIMIT_NOFILE, &limit);
    ::getrlimit(RLIMIT_NOFILE, &limit);
    return std::max(limit.rlim_cur, others) - others;
}

} // namespace phoenix::bench
