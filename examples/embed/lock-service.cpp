// A lock on which three nodes agree. In three terminals:
//   `lock-service 1 alice`, `lock-service 2 bob` and `lock-service 3 carol`. They create the group within a few seconds.
// The processes take turns, for three seconds each. If you stop the holder, the next one follows at once; if you kill
// it, after its lease of two seconds. Each new holder gets a higher fencing number, so the protected resource can
// refuse requests from former holders.
#include <phoenix/net/parse_number.hpp>
#include <phoenix/net/signals.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include <iostream>

using namespace phoenix;
using namespace std::chrono_literals;
namespace raft = replication::raft;

net::task<> work(const raft::kv::held_lock& lock) {
    std::cout << "it is my turn, with number " << lock.fencing_number() << std::endl;
    co_await net::sleep_for(3s); // cancelled before the lock can be lost
}

net::task<> take_turns(raft::kv locks, std::string name) {
    for (;;) {
        const replication::result<> done = co_await locks.with_lock("lock", name, 2s, work);
        if (!done) {
            std::cerr << to_string(done) << std::endl;
        }
    }
}

void show_holder(std::span<const raft::kv::event> events) {
    const std::string& holder = events.back().value;
    std::cout << (holder.empty() ? "nobody" : holder) << " has the lock" << std::endl;
}

int main(int count, char** arguments) {
    const auto id = net::try_parse_number<std::uint64_t>(count < 3 ? "" : arguments[1]);
    if (!id || *id < 1 || *id > 3) {
        std::cerr << "usage: lock-service 1|2|3 NAME\n";
        return 2;
    }
    replication::node_options options;
    options.id = node_id(*id);
    options.cluster = "locks";
    options.secret = "read it from a file in your own program";
    options.listen = "127.0.0.1:790" + std::to_string(options.id);
    options.peers = {"127.0.0.1:7901", "127.0.0.1:7902", "127.0.0.1:7903"};
    options.bootstrap_expect = 3; // with options.directory, the lock would survive a restart of all nodes

    net::loop loop;
    replication::node node(loop, options);
    const raft::kv locks = node.open_kv("locks");
    const replication::subscription holders = locks.on_change("lock", show_holder);
    loop.run(net::when_any(net::until_signal(), node.run(take_turns(locks, arguments[2]))));
}
