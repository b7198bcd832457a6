// A lock on which three nodes agree. In three terminals:
//   `lock-service 1 alice`, `lock-service 2 bob` and `lock-service 3 carol`. They create the group within a few seconds.
// Each process asks for the lock twice per second. The winner holds it for three seconds. If you kill one process, the
// others continue. Each new holder gets a higher number (a fencing token), so the protected resource can refuse
// requests from former holders.
#include <phoenix/net/parse_number.hpp>
#include <phoenix/net/signals.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/node.hpp>

#include <iostream>

using namespace phoenix;
using namespace std::chrono_literals;
namespace raft = replication::raft;

net::task<> take_locks(raft::kv locks, std::string name) {
    for (;;) {
        const auto taken = co_await locks.compare_and_set("lock", raft::kv::absent, name, 3s);
        if (taken) {
            std::cout << name << " has the lock, with number " << taken.value.value << std::endl;
        } else if (taken.error != replication::errc::conflict) {
            std::cerr << to_string(taken) << std::endl;
        }
        co_await net::sleep_for(500ms);
    }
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
    loop.run(net::when_any(net::until_signal(), node.run(), take_locks(locks, arguments[2])));
}
