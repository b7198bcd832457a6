// A lock on which three nodes agree. In three terminals:
//   `lock-service 1 alice`, `lock-service 2 bob` and `lock-service 3 carol`. They create the group within a few seconds.
// Each process asks for the lock twice per second. The winner holds it for three seconds. If you kill one process, the
// others continue. Each new holder gets a higher number (a fencing token), so the protected resource can refuse
// requests from former holders.
#include <phoenix/net/loop.hpp>
#include <phoenix/net/parse_number.hpp>
#include <phoenix/net/signals.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/raft/group/lease_table.hpp>
#include <phoenix/replication/raft/group/raft_service.hpp>

#include <iostream>

using namespace phoenix;
using namespace std::chrono_literals;
namespace raft = replication::raft;

/// The state on which the nodes agree. Each command asks for the lock, and returns 1 if the lock was free.
class lock_state final : public raft::state_machine {
    std::vector<std::byte> apply(const raft::command& next) override {
        const bool is_free = !leases_.holder("lock");
        if (is_free) {
            leases_.acquire(next, leases_.grant(next, 3s), "lock");
        }
        return {std::byte(is_free ? 1 : 0)};
    }

    std::optional<std::chrono::microseconds> next_deadline() const override {
        return leases_.next_deadline();
    }

    void pass_time(std::chrono::microseconds now) override { leases_.expire(now); }

    void snapshot(crdt::byte_writer& out) const override { leases_.snapshot(out); }

    void restore(crdt::byte_reader& in) override { leases_.restore(in); }

    raft::lease_table leases_;
};

net::task<> take_locks(raft::group locks, std::string name) {
    for (const std::vector<std::byte> command;;) {
        const replication::result<raft::receipt> asked = co_await locks.propose(command);
        if (!asked) {
            std::cerr << to_string(asked) << std::endl;
        } else if (asked.value.reply.front() == std::byte(1)) {
            std::cout << name << " has the lock, with number " << asked.value.index.value << std::endl;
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
    options.id = *id;
    options.cluster = "locks";
    options.secret = "read it from a file in your own program";
    options.listen = net::endpoint::parse("127.0.0.1:790" + std::to_string(options.id));
    options.peers = {"127.0.0.1:7901", "127.0.0.1:7902", "127.0.0.1:7903"};
    net::loop here;
    lock_state state;
    // With a directory, the lock would survive a restart of all nodes.
    raft::raft_service service(here, options.id, {.bootstrap_expect = 3});
    replication::node self(here, {}, options);
    self.add(service);
    net::task<> client = take_locks(service.open("locks", state), arguments[2]);
    here.run(net::when_any(net::until_signal(), self.run(), service.run(), std::move(client)));
}
