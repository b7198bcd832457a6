// SRV records: the C library's resolver against a small name server on loopback, and the order of simulated records.
#include <phoenix/net/connect.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/sim/world.hpp>

#include "kernel/look_up.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <cerrno>
#include <chrono>
#include <string>
#include <system_error>
#include <thread>
#include <vector>

#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

namespace phoenix::net {

BOOST_AUTO_TEST_SUITE(service_test)

namespace {

std::string two_bytes(std::size_t number) {
    return {static_cast<char>(number >> 8), static_cast<char>(number)};
}

/// Returns a resource record for the name in the question, which is at offset 12.
std::string dns_record(std::size_t type, const std::string& data) {
    return two_bytes(0xc00c) + two_bytes(type) + two_bytes(1) + two_bytes(0) + two_bytes(60) +
           two_bytes(data.size()) + data;
}

/// The target is `label`, followed by a pointer to the "test" in the question "_p._tcp.test".
std::string srv_record(std::size_t port, const std::string& label) {
    return dns_record(33, two_bytes(1) + two_bytes(2) + two_bytes(port) + static_cast<char>(label.size()) +
                              label + two_bytes(0xc014));
}

/// Answers each question with the same records. Over UDP, an answer of more than 512 bytes is truncated to nothing.
class name_server {
public:
    struct answer {
        std::vector<std::string> records = {};
        std::size_t error = 0;
        bool is_truncated_over_tcp = false;
    };

    explicit name_server(answer what) : answer_(std::move(what)) {
        // The port that the kernel chooses for TCP may be in use for UDP.
        do {
            ::close(tcp_);
            tcp_ = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
            address_ = endpoint::loopback_v4(0);
            sockaddr_storage bound{};
            socklen_t size = sizeof bound;
            BOOST_TEST_REQUIRE(::bind(tcp_, address_.data(), address_.size()) == 0);
            BOOST_TEST_REQUIRE(::getsockname(tcp_, reinterpret_cast<sockaddr*>(&bound), &size) == 0);
            address_ = endpoint::from_native(reinterpret_cast<sockaddr*>(&bound), size);
        } while (::bind(udp_, address_.data(), address_.size()) != 0 && errno == EADDRINUSE);
        BOOST_TEST_REQUIRE(::listen(tcp_, 1) == 0);
        thread_ = std::thread([this] { serve(); });
    }

    name_server(const name_server&) = delete;
    name_server& operator=(const name_server&) = delete;

    ~name_server() {
        ::shutdown(tcp_, SHUT_RDWR);
        thread_.join();
        ::close(tcp_);
        ::close(udp_);
    }

    int look_up(std::vector<service_record>& found) const {
        return detail::look_up_service("_p._tcp.test.", found, address_);
    }

private:
    [[nodiscard]] std::string reply_to(const std::string& query, bool has_records, bool is_truncated) const {
        const std::size_t question_end = query.find('\0', 12) + 5;
        std::string made = query.substr(0, 2) +
                           two_bytes(0x8180 | (is_truncated ? 0x200 : 0) | answer_.error) + two_bytes(1) +
                           two_bytes(has_records ? answer_.records.size() : 0) + two_bytes(0) + two_bytes(0) +
                           query.substr(12, question_end - 12);
        for (const std::string& each : answer_.records) {
            made += has_records ? each : "";
        }
        return made;
    }

    void serve() const {
        std::array<pollfd, 2> sockets{{{tcp_, POLLIN, 0}, {udp_, POLLIN, 0}}};
        while (::poll(sockets.data(), sockets.size(), -1) > 0 && (sockets[0].revents & POLLHUP) == 0) {
            std::string query(512, '\0');
            if (sockets[1].revents != 0) {
                sockaddr_storage client{};
                socklen_t size = sizeof client;
                ::recvfrom(udp_, query.data(), query.size(), 0, reinterpret_cast<sockaddr*>(&client), &size);
                const bool fits = reply_to(query, true, false).size() <= 512;
                const std::string reply = reply_to(query, fits, !fits);
                ::sendto(udp_, reply.data(), reply.size(), 0, reinterpret_cast<sockaddr*>(&client), size);
            } else {
                const int client = ::accept4(tcp_, nullptr, nullptr, SOCK_CLOEXEC);
                ::recv(client, query.data(), query.size(), 0);
                std::string reply = reply_to(query.substr(2), true, answer_.is_truncated_over_tcp);
                reply.insert(0, two_bytes(reply.size()));
                ::send(client, reply.data(), reply.size(), MSG_NOSIGNAL);
                ::close(client);
            }
        }
    }

    answer answer_;
    int udp_ = ::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    int tcp_ = -1;
    endpoint address_ = endpoint::loopback_v4(0);
    std::thread thread_;
};

/// Stores the ports of the addresses of a service, or the error.
task<> list_ports(std::string service, std::string* ports) {
    try {
        const std::vector<endpoint> found = co_await resolve_address(service);
        for (const endpoint& each : found) {
            *ports += std::to_string(each.port());
        }
    } catch (const std::system_error& e) {
        *ports = e.what();
    }
}

struct simulated_service {
    explicit simulated_service(std::vector<service_record> records) {
        all.name_host(client, "host.test");
        all.name_service(std::move(records), "_p._tcp.test");
    }

    std::string ports() {
        std::string found;
        client.here().spawn(list_ports("_p._tcp.test", &found));
        all.run_for(std::chrono::seconds(1));
        return found;
    }

    sim::world all{1};
    sim::node& client = all.add_node();
};

} // namespace

BOOST_AUTO_TEST_CASE(a_service_name_has_a_service_the_protocol_tcp_and_no_port) {
    BOOST_TEST(is_service_name("_phoenix._tcp.example.org"));
    BOOST_TEST(is_service_name("_p._TCP.svc."));
    for (const char* const other :
         {"", "_", "_p._tcp.", "_._tcp.a", "p._tcp.a", "_p._udp.a", "_p._tcp.a:7000"}) {
        BOOST_TEST(!is_service_name(other), other);
    }
}

BOOST_AUTO_TEST_CASE(records_are_read_with_compressed_targets_and_beside_an_alias) {
    const std::string unavailable = dns_record(33, std::string(7, '\0'));
    const name_server server(
        {.records = {dns_record(5, two_bytes(0xc014)), srv_record(7001, "one"), unavailable}});
    std::vector<service_record> found;
    BOOST_TEST(server.look_up(found) == 0);
    BOOST_TEST((found == std::vector<service_record>{{1, 2, 7001, "one.test."}, {0, 0, 0, "."}}));
}

// akka/akka-management issue 262, and grafana/alloy issue 1208: clusters failed to form once they had grown.
BOOST_AUTO_TEST_CASE(a_truncated_answer_is_fetched_over_tcp_and_used_even_if_that_is_truncated_too) {
    for (const bool is_truncated : {false, true}) {
        name_server::answer large{.is_truncated_over_tcp = is_truncated};
        for (std::size_t node = 0; node < 200; ++node) {
            large.records.push_back(srv_record(7000, "node-" + std::to_string(node)));
        }
        std::vector<service_record> found;
        BOOST_TEST(name_server(large).look_up(found) == 0);
        BOOST_TEST(found.size() == 200U);
    }
}

BOOST_AUTO_TEST_CASE(a_failure_of_the_server_differs_from_an_unknown_name_and_from_a_malformed_record) {
    std::vector<service_record> found;
    BOOST_TEST(name_server({.error = 2}).look_up(found) == EAI_AGAIN);
    BOOST_TEST(name_server({.error = 3}).look_up(found) == EAI_NONAME);
    BOOST_TEST(name_server({}).look_up(found) == EAI_NONAME);
    BOOST_TEST(name_server({.records = {dns_record(33, "short")}}).look_up(found) == EAI_FAIL);
    BOOST_TEST(name_server({.records = {dns_record(33, "123456\3ab")}}).look_up(found) == EAI_FAIL);
    BOOST_TEST(found.empty());
}

BOOST_AUTO_TEST_CASE(targets_are_ordered_by_priority_and_then_at_random_by_weight) {
    simulated_service service({{20, 100, 4, "host.test."},
                               {10, 1, 2, "host.test."},
                               {10, 3, 1, "host.test."},
                               {5, 0, 3, "host.test."}});
    int heavier_first = 0;
    for (int round = 0; round < 400; ++round) {
        const std::string ports = service.ports();
        BOOST_TEST_REQUIRE((ports == "3124" || ports == "3214"), ports);
        heavier_first += ports == "3124" ? 1 : 0;
    }
    BOOST_TEST(heavier_first > 270);
    BOOST_TEST(heavier_first < 330);
}

BOOST_AUTO_TEST_CASE(a_target_without_an_address_is_skipped_unless_it_is_the_only_one) {
    BOOST_TEST(simulated_service({{1, 0, 1, "gone.test."}, {2, 0, 2, "host.test."}}).ports() == "2");
    BOOST_TEST(simulated_service({{1, 0, 1, "gone.test."}}).ports().starts_with("resolve gone.test."));
    BOOST_TEST(simulated_service({{0, 0, 0, "."}}).ports().contains("does not offer"));
    BOOST_TEST(simulated_service({{0, 0, 1, "a:b."}}).ports().contains("does not offer"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::net
