// A simulated echo server and its client, for tests that disturb the connection between them.
#pragma once

#include <phoenix/net/connect.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/stream.hpp>

#include "conformance/talk.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <system_error>
#include <utility>

namespace phoenix::net::sim_talkers {

constexpr std::uint16_t port = 7000;

inline task<> serve_echo(sim::node& self) {
    listener door(self.here(), endpoint::any_v4(port));
    for (;;) {
        stream peer = co_await door.accept();
        self.here().spawn(conformance::echo(std::move(peer)));
    }
}

inline task<> rest(sim::node&) {
    co_await sleep_for(std::chrono::hours(24));
}

struct progress {
    int answers = 0;
    std::optional<std::error_code> ended;
};

/// Sends a line every millisecond and reads it back, until an error occurs.
inline task<> talk(endpoint to, progress& told) {
    try {
        stream peer = co_await connect(to);
        for (;;) {
            const std::string line = "line " + std::to_string(told.answers) + "\n";
            co_await peer.write(line);
            const std::string answer = co_await conformance::read_text(peer, line.size());
            BOOST_TEST_REQUIRE(answer == line);
            ++told.answers;
            co_await sleep_for(std::chrono::milliseconds(1));
        }
    } catch (const std::system_error& e) {
        told.ended = e.code();
    }
}

struct two {
    explicit two(const sim::plan& options = {}, sim::journal_sink journal = {})
        : all(1, options, std::move(journal)), server(all.add_node(&serve_echo)), client(all.add_node()) {
        client.here().spawn(talk(server.address().with_port(port), told));
        all.run_for(std::chrono::milliseconds(100));
        BOOST_TEST_REQUIRE(told.answers > 10);
    }

    int answers_in(nanoseconds time) {
        const int before = told.answers;
        all.run_for(time);
        return told.answers - before;
    }

    [[nodiscard]] std::string ending() const {
        return told.ended ? told.ended->message() : std::string("none");
    }

    progress told;
    sim::world all;
    sim::node& server;
    sim::node& client;
};

} // namespace phoenix::net::sim_talkers
