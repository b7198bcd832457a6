#include <peer/consensus/raft_time.hpp>

#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/error.hpp>

#include <peer/commands/command.hpp>

#include <algorithm>
#include <array>

namespace resp {

namespace {

[[nodiscard]] std::vector<std::byte> encode_time(std::chrono::microseconds now) {
    return raft_request{.time = now}.encode();
}

} // namespace

std::chrono::microseconds confirmed_time(const replication::node& node) {
    return std::chrono::microseconds(node.admin().is_time_provisional() ? 0 : node.cluster_time());
}

bool needs_time(std::span<const std::string_view> request) {
    const command* const what = request.empty() ? nullptr : find_command(request[0]);
    if (what == nullptr || !what->accepts(request.size())) {
        return false;
    }
    if (what->name == "set" || what->name == "getex") {
        return std::ranges::any_of(request.subspan(what->name == "set" ? 3 : 2), [](std::string_view each) {
            return equals_nocase(each, "ex") || equals_nocase(each, "px") || equals_nocase(each, "exat") ||
                   equals_nocase(each, "pxat");
        });
    }
    constexpr std::array<std::string_view, 9> others{"expire", "expireat", "pexpire", "pexpireat", "psetex",
                                                     "pttl",   "setex",    "time",    "ttl"};
    return std::ranges::binary_search(others, what->name);
}

net::task<> until_time_confirmed(const replication::node* node) {
    constexpr auto pause = std::chrono::milliseconds(10);
    for (auto left = std::chrono::milliseconds(2000); node->admin().is_time_provisional(); left -= pause) {
        if (left.count() <= 0) {
            replication::throw_error(
                replication::errc::unavailable,
                "the command was not applied: it needs the cluster time, which the members "
                "have not confirmed yet. Check their links and clocks");
        }
        co_await net::sleep_for(pause);
    }
}

net::task<> commit_time(raft::group group, std::chrono::microseconds now) {
    std::vector<std::byte> entry = encode_time(now);
    const replication::result<raft::receipt> done = co_await group.propose(std::move(entry));
    if (!done.is_ok()) {
        replication::throw_error(replication::errc::unavailable, "deleting expired keys: " + done.reason);
    }
    co_await group.allow_stale_read();
}

net::task<> sweep_consensus_keys(const replication::node* node, raft::group group,
                                 const raft_keyspace* keys) {
    constexpr auto pause = std::chrono::milliseconds(100);
    for (;;) {
        co_await net::sleep_for(pause);
        const std::chrono::microseconds now = confirmed_time(*node);
        if (keys->has_expired(now) && group.status().is_leader()) {
            std::vector<std::byte> entry = encode_time(now);
            // After a failure, the next round tries again.
            [[maybe_unused]] const auto done = co_await group.propose_if_leading(std::move(entry));
        }
    }
}

} // namespace resp
