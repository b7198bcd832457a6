#include <resp/consensus/raft_copies.hpp>

#include <phoenix/net/event.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/net/when_any.hpp>

#include <algorithm>
#include <chrono>
#include <utility>

namespace resp {

namespace {

/// Returns the last entry that a peer has applied. If the argument is true, a peer without a disk returns 0.
constexpr replication::rpc_method<bool, std::uint64_t> applied_method{"resp.applied"};

struct copy_census {
    replication::rpc& calls;
    raft::log_index index;
    bool needs_disk;
    std::size_t wanted;
    std::size_t found = 0;
    net::event is_met = {};

    /// Ends once the member has the entry.
    [[nodiscard]] net::task<> ask(node_id member) {
        constexpr net::nanoseconds timeout = std::chrono::seconds(5);
        constexpr net::nanoseconds pause_max = std::chrono::milliseconds(100);
        for (net::nanoseconds pause = std::chrono::milliseconds(1);; pause = std::min(2 * pause, pause_max)) {
            const replication::result<std::uint64_t> applied =
                co_await calls.call(member, applied_method, needs_disk, timeout);
            if (applied && applied.value >= index.value) {
                break;
            }
            co_await net::sleep_for(pause);
        }
        if (++found >= wanted) {
            is_met.set();
        }
    }

    /// Ends only if it is cancelled.
    [[nodiscard]] net::task<> ask_all(const raft::group_status& group) {
        std::vector<net::task<>> questions;
        // A node is listed twice while its directory is being replaced.
        node_id previous = 0;
        for (const raft::member& each : group.members.all()) {
            if (each.id.node != group.self.node && std::exchange(previous, each.id.node) != each.id.node) {
                questions.push_back(ask(each.id.node));
            }
        }
        co_await net::when_all(std::move(questions));
        co_await net::sleep_until(net::no_deadline);
    }
};

} // namespace

raft_copies::raft_copies(replication::rpc& calls, raft::group group)
    : calls_(calls), group_(group),
      serving_(calls.serve(applied_method, [group](bool needs_disk) -> std::uint64_t {
          return needs_disk && !group.is_durable() ? 0 : group.applied().value;
      })) {}

net::task<bool> raft_copies::wait(raft::log_index index, const outcome& asked, net::nanoseconds timeout,
                                  std::size_t& copies) {
    const raft::group_status now = group_.status();
    copy_census census{calls_, index, asked.what == outcome::kind::wait_durable, asked.nodes};
    // A majority of the voters has each committed entry, and this peer is at most one of them.
    copies = census.needs_disk ? 0 : now.members.voters.size() / 2;
    if (copies < asked.nodes) {
        co_await net::when_any(census.ask_all(now), census.is_met.wait(), net::sleep_for(timeout));
        copies = std::max(copies, census.found);
    }
    co_return copies >= asked.nodes;
}

} // namespace resp
