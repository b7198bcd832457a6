// A store for web sessions that keeps each session on three nodes, and grows while it runs:
//   session-store ID ZONE DIRECTORY CLIENT_ADDRESS ADDRESS PEER_ADDRESS...
// Clients send lines to any node: `PUT id seconds text`, `GET id`, `RENEW id seconds` and `DEL id`.
// docs/guides/keyspaces.md starts three nodes, and adds three more.
#include <phoenix/net/line_reader.hpp>
#include <phoenix/net/parse_number.hpp>
#include <phoenix/net/serve.hpp>
#include <phoenix/net/shielded.hpp>
#include <phoenix/net/signals.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/node.hpp>

#include <filesystem>
#include <functional>
#include <iostream>
#include <sstream>

using namespace phoenix;
using namespace std::chrono_literals;
using replication::consistency_level;

using session = replication::value<std::string>;

class session_store {
public:
    explicit session_store(replication::keyspace& sessions)
        : sessions_(sessions), put_(sessions.define<session, std::string>(
                                   "put", [](auto value, const std::string& text) { value.set(text); })) {}

    net::task<> talk(net::stream client) {
        net::line_reader lines(client, 64UL * 1024);
        while (const auto line = co_await lines.next()) {
            // A request that has begun gets its reply even after SIGTERM, since enqueue() is never cancelled.
            net::event stopping;
            const std::string reply = co_await net::shielded(answer(*line), stopping) + '\n';
            client.enqueue(std::as_bytes(std::span(reply)));
            co_await client.flush();
        }
    }

private:
    net::task<std::string> answer(std::string_view line) {
        std::istringstream words{std::string(line)};
        std::string verb;
        std::string id;
        int seconds = 0;
        std::string text;
        std::getline(words >> verb >> id >> seconds >> std::ws, text);
        const std::chrono::seconds lifetime(seconds);
        const consistency_level on_two_disks = consistency_level::majority.durable();

        if (verb == "PUT" && lifetime > 0s) {
            const auto ends = replication::expiry::after(lifetime);
            co_return to_string(co_await sessions_.update(put_, id, text, ends, on_two_disks));
        }
        if (verb == "RENEW" && lifetime > 0s) {
            const auto renewed = co_await sessions_.expire_after<session>(id, lifetime, on_two_disks);
            co_return renewed && !renewed.value ? "none" : to_string(renewed);
        }
        if (verb == "GET") {
            const auto found = co_await sessions_.read<session>(id, consistency_level::majority);
            if (!found) {
                co_return to_string(found);
            }
            co_return found.value.empty() ? "none" : "ok " + *found.value.get();
        }
        if (verb == "DEL") {
            co_return to_string(co_await sessions_.remove<session>(id, on_two_disks));
        }
        co_return "rejected: expected PUT id seconds text, GET id, RENEW id seconds, or DEL id";
    }

    replication::keyspace& sessions_;
    replication::keyspace_operation<session, std::string> put_;
};

net::task<> show_progress(replication::member_service& members, const replication::keyspace& sessions) {
    while (!members.status().is_member) {
        const auto joined = co_await members.until_joined();
        std::cout << "joining: " << to_string(joined) << std::endl;
        co_await net::sleep_for(100ms);
    }
    for (std::string shown;;) {
        const replication::keyspace_status now = sessions.status();
        std::ostringstream line;
        line << (now.is_settled() ? "settled: " : "unsettled: ") << now.holding << " shards, " << now.loading
             << " coming, " << now.leaving << " going, " << now.counters.moved_bytes << " bytes received";
        for (const replication::shard_move& each : now.moves) {
            line << "; shard " << each.shard << " from node " << each.source;
        }
        if (line.view() != shown) {
            shown = line.str();
            std::cout << shown << std::endl;
        }
        co_await net::sleep_for(100ms);
    }
}

int main(int argc, char** argv) try {
    if (argc < 7) {
        std::cerr << "usage: session-store ID ZONE DIRECTORY CLIENT_ADDRESS ADDRESS PEER_ADDRESS...\n";
        return 2;
    }
    replication::node_options options;
    options.id = node_id(net::parse_number<std::uint64_t>(argv[1]));
    options.cluster = "sessions";
    options.secret = "a real cluster reads this from a file";
    options.zone = argv[2];
    options.directory = argv[3];
    options.listen = argv[5];
    options.peers.assign(argv + 6, argv + argc);
    options.raft_members.emplace();
    options.bootstrap_expect = 3;
    std::filesystem::create_directories(options.directory);

    net::loop loop;
    replication::node node(loop, options);
    replication::keyspace& sessions = node.open_keyspace({.name = "sessions", .shards = 64, .factor = 3});
    session_store store(sessions);
    net::listener clients(loop, net::endpoint::parse(argv[4]));
    const auto talk = std::bind_front(&session_store::talk, &store);
    loop.run(net::when_any(net::until_signal(), node.run(net::serve(clients, talk)),
                           show_progress(*node.admin().members(), sessions)));
} catch (const std::exception& error) {

    std::cerr << "session-store: " << error.what() << '\n';
    return 1;
}
