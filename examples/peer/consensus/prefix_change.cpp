#include <peer/consensus/prefix_change.hpp>

#include <phoenix/net/file.hpp>
#include <phoenix/net/file_system.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/turn_budget.hpp>

#include <peer/commands/command.hpp>

#include <fmt/format.h>

#include <filesystem>
#include <fstream>
#include <stdexcept>
#include <utility>

namespace resp {

namespace {

[[nodiscard]] std::string prefix_file_in(const std::string& directory) {
    return directory + "/consensus-prefixes";
}

/// A crash that damages the file merely causes another check.
[[nodiscard]] net::task<> record_prefixes(std::string directory, std::string line) {
    net::file_options options;
    options.access = net::file_access::read_write;
    options.creation = net::file_creation::if_missing;
    const std::string path = prefix_file_in(directory);
    line += '\n';
    net::file record = co_await net::file::open(path, options);
    co_await record.resize(0);
    co_await record.write_at(0, line);
    co_await record.sync_data();
    co_await net::sync_directory(directory);
}

} // namespace

prefix_change::prefix_change(key_prefixes wanted, const std::string& directory)
    : wanted_(std::move(wanted)), directory_(directory),
      former_(executor_options().consensus_prefixes.to_string()) {
    if (directory.empty()) {
        return;
    }
    if (const std::string path = prefix_file_in(directory); std::filesystem::exists(path)) {
        std::ifstream record(path);
        if (!record) {
            throw std::runtime_error("--data: cannot read " + path);
        }
        std::getline(record, former_);
    }
    if (former_ != wanted_.to_string()) {
        obstacle_ = fmt::format("--consensus-prefix {} is new to this peer, which checks its keys once it "
                                "has loaded them. All peers need the same list",
                                wanted_.to_string());
    }
}

net::task<> prefix_change::require_check(const std::string& directory) {
    return record_prefixes(directory, "");
}

net::task<> prefix_change::settle(const keyspace& ordinary, const raft_frontend& consensus) {
    if (!is_pending()) {
        co_return;
    }
    // The ordinary keys come last, since more of them can arrive during the wait for a majority.
    co_await check_consensus(consensus);
    co_await check_ordinary(ordinary);
    const std::string line = wanted_.to_string();
    co_await record_prefixes(directory_, line);
    obstacle_.clear();
}

net::task<> prefix_change::check_ordinary(const keyspace& keys) {
    std::size_t visited = 0;
    for (std::size_t index = keys.next_index(0); index != replication::no_index;
         index = keys.next_index(index)) {
        const keyspace::item found = keys.at(index);
        if (found.is_visible && wanted_.matches(found.key)) {
            const std::string obstacle = describe_hidden("ordinary", found.key);
            co_await wait_because(obstacle);
            continue;
        }
        ++index;
        if (++visited % indices_per_step == 0) {
            co_await net::next_turn();
        }
    }
}

net::task<> prefix_change::check_consensus(const raft_frontend& consensus) {
    raft::group group = consensus.group();
    for (;;) {
        if (group.is_readable() && !consensus.is_in_group()) {
            co_return;
        }
        const replication::result<> current = co_await group.catch_up();
        std::string obstacle;
        if (!current) {
            obstacle = "a change of --consensus-prefix needs a majority of the Raft group: " + current.reason;
        } else if (const std::string* const hidden = consensus.keys().find_outside(wanted_)) {
            obstacle = describe_hidden("consensus", *hidden);
        } else {
            co_return;
        }
        co_await wait_because(obstacle);
    }
}

std::string prefix_change::describe_hidden(std::string_view kind, std::string_view key) const {
    constexpr std::size_t shown_bytes_max = 200;
    return fmt::format(
        "the new prefixes are refused, since they would hide the {} key {}. Start all peers with the former "
        "ones, and delete such keys first (--consensus-prefix was {}, and is {})",
        kind, quote_key(key.substr(0, shown_bytes_max)), former_.empty() ? "not recorded" : former_,
        wanted_.to_string());
}

net::task<> prefix_change::wait_because(std::string obstacle) {
    constexpr auto pause = std::chrono::milliseconds(500);
    net::loop& here = co_await net::this_loop();
    if (obstacle != obstacle_) {
        obstacle_ = std::move(obstacle);
        here.log(net::log_level::error, "resp.server", "prefixes_refused", obstacle_);
    }
    co_await net::sleep_for(pause);
}

} // namespace resp
