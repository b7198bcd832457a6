// Shields an HTTP server that has few threads from clients that are silent or slow.
//
//   const scrape_gate gate(public_address, server_address, threads);
//
// The gate passes a request on only when its header is complete, and takes the whole reply before the client reads it.
// It runs on a thread and a loop of its own, so that it also works while the program's loop is stuck.
#pragma once

#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>

#include <peer/server/waiting_room.hpp>

#include <chrono>
#include <cstddef>
#include <string>
#include <thread>

namespace resp {

class scrape_gate {
public:
    /// A further connection evicts one of these: see waiting_room.
    static constexpr std::size_t connections_max = 64;
    static constexpr std::chrono::seconds connection_lifetime{30};
    static constexpr std::size_t request_bytes_max = 16UL * 1024;
    static constexpr std::size_t reply_bytes_max = 16UL * 1024 * 1024;

    /// Listens at `address`, and passes at most `requests_max` requests at a time to `server`, which must close each
    /// connection after its reply. Throws like the constructor of net::listener.
    scrape_gate(const phoenix::net::endpoint& address, const phoenix::net::endpoint& server,
                std::size_t requests_max);

    scrape_gate(const scrape_gate&) = delete;
    scrape_gate& operator=(const scrape_gate&) = delete;

    /// Closes all connections, and joins the thread.
    ~scrape_gate();

    /// The address, with the port that the kernel chose.
    [[nodiscard]] const phoenix::net::endpoint& local_endpoint() const noexcept { return address_; }

private:
    [[nodiscard]] phoenix::net::task<> run();
    [[nodiscard]] phoenix::net::task<> serve(phoenix::net::stream client);
    [[nodiscard]] phoenix::net::task<> relay(phoenix::net::stream& client);
    [[nodiscard]] phoenix::net::task<std::string> ask_server(std::string request);

    phoenix::net::loop loop_;
    phoenix::net::listener listener_;
    const phoenix::net::endpoint address_;
    const phoenix::net::endpoint server_;
    phoenix::net::semaphore requests_;
    waiting_room clients_{std::chrono::seconds(0)};
    /// The only user of the members above, apart from loop::stop() and the addresses.
    std::thread thread_;
};

} // namespace resp
