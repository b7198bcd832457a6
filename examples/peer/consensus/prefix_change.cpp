#include <peer/consensus/prefix_change.hpp>

#include <phoenix/net/file.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/replication/unstable.hpp>

#include <peer/commands/command.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <functional>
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

prefix_change::prefix_change(key_prefixes wanted, placed_settings placed, const std::string& directory)
    : wanted_(std::move(wanted)), placed_(std::move(placed)), directory_(directory),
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
        std::getline(record, former_placed_);
    }
    const std::optional<placed_layout> before = placed_layout::parse(former_placed_);
    if (before && layout() != before) {
        throw std::runtime_error(fmt::format(
            "--data: expected {}, as before, found {}. To change these, move the data to a new cluster",
            before->to_string(), placed_.layout.to_string()));
    }
    if (!former_placed_.empty() && !layout()) {
        throw std::runtime_error(
            "--data: the directory has shards of placed keys: expected the --placed-prefix, "
            "--placed-shards and --placed-factor with which they were written");
    }
    if (former_ != wanted_.to_string()) {
        obstacle_ = fmt::format("--consensus-prefix {} is new to this peer, which checks its keys once it "
                                "has loaded them. All peers need the same list",
                                wanted_.to_string());
    } else if (former_placed_ != placed_.to_string()) {
        obstacle_ = fmt::format("--placed-prefix {} is new to this peer, which checks its keys once it has "
                                "loaded them. All peers need the same list",
                                placed_.prefixes.to_string());
    }
}

std::optional<placed_layout> prefix_change::layout() const {
    return placed_.is_enabled() ? placed_.layout : placed_layout::parse(former_placed_);
}

net::task<> prefix_change::settle(const keyspace& ordinary, const raft_frontend& consensus,
                                  const placed_keys* placed) {
    if (!is_pending()) {
        co_return;
    }
    // The ordinary keys come last, since more of them can arrive during the wait for a majority.
    co_await check_consensus(consensus);
    if (!former_placed_.empty()) {
        replication::keyspace& space = placed->space();
        co_await check_placed(space);
    }
    co_await check_ordinary(ordinary);
    const std::string lines = wanted_.to_string() + (placed_.is_enabled() ? '\n' + placed_.to_string() : "");
    co_await record_prefixes(directory_, lines);
    obstacle_.clear();
}

net::task<> prefix_change::check_ordinary(const keyspace& keys) {
    std::size_t visited = 0;
    for (std::size_t index = keys.next_index(0); index != replication::no_index;
         index = keys.next_index(index)) {
        const keyspace::item found = keys.at(index);
        if (found.is_visible && (wanted_.matches(found.key) || placed_.prefixes.matches(found.key))) {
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

net::task<> prefix_change::check_placed(replication::keyspace& space) {
    // All shards are checked. Otherwise, a peer without a hidden key could create another key of the same name.
    constexpr std::size_t limit = 16'384;
    constexpr net::nanoseconds timeout = std::chrono::seconds(5);
    // Without placed prefixes, the peers that have passed the check no longer open the keyspace.
    const bool is_closing = placed_.prefixes.empty();
    const replication::consistency_level level = is_closing || space.options().is_cache
                                                     ? replication::consistency_level::local
                                                     : replication::consistency_level::majority;
    const std::string all;
    const auto is_hidden = [this](const std::string& key) {
        return wanted_.matches(key) || !placed_.prefixes.matches(key);
    };
    for (std::uint64_t cursor = 0;;) {
        const replication::request_options usual;
        const replication::result<replication::scan_page> page =
            co_await replication::unstable::raw(space).scan_raw(all, cursor, limit, level, timeout, usual);
        const auto hidden = std::ranges::find_if(page.value.keys, is_hidden);
        if (hidden != page.value.keys.end()) {
            const std::string obstacle = describe_hidden("placed", *hidden);
            co_await wait_because(obstacle);
        } else if (page) {
            cursor = page.value.next;
            if (cursor == 0) {
                co_return;
            }
        } else if (const replication::keyspace_status here = space.status();
                   is_closing && here.has_started && here.objects == 0) {
            co_return;
        } else {
            const std::string obstacle =
                "a change of the prefixes needs the shards of placed keys: " + page.reason;
            co_await wait_because(obstacle);
        }
    }
}

std::string prefix_change::describe_hidden(std::string_view kind, std::string_view key) const {
    constexpr std::size_t shown_bytes_max = 200;
    const std::string placed_flags = former_placed_ == placed_.to_string()
                                         ? ""
                                         : fmt::format("; the flags for placed keys were {}, and are {}",
                                                       former_placed_.empty() ? "absent" : former_placed_,
                                                       placed_.is_enabled() ? placed_.to_string() : "absent");
    return fmt::format(
        "the new prefixes are refused, since they would hide the {} key {}. Start all peers with the former "
        "ones, and delete such keys first (--consensus-prefix was {}, and is {}{})",
        kind, quote_key(key.substr(0, shown_bytes_max)), former_.empty() ? "not recorded" : former_,
        wanted_.to_string(), placed_flags);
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
