#include "cluster_view.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <optional>
#include <set>
#include <string>
#include <string_view>

namespace top {

namespace {

using figure = std::optional<double>;

/// A backlog that is older than this is highlighted.
constexpr double lagging_us = 1e6;

[[nodiscard]] std::string fixed(double value, int decimals, std::string_view unit) {
    return fmt::format("{:.{}f}{}", value, decimals, unit);
}

/// Formats a number with at most four digits, using the first unit that allows this.
[[nodiscard]] std::string scaled(figure number, double step, std::initializer_list<std::string_view> units) {
    if (!number) {
        return "-";
    }
    double value = *number;
    const std::string_view* unit = units.begin();
    for (; value >= 999.5 && unit + 1 != units.end(); ++unit) {
        value /= step;
    }
    return fixed(value, unit != units.begin() && value < 99.95 ? 1 : 0, *unit);
}

[[nodiscard]] std::string count_text(figure number) {
    return scaled(number, 1000, {"", "k", "M", "G", "T"});
}

[[nodiscard]] std::string bytes_text(figure number) {
    return scaled(number, 1024, {"B", "KiB", "MiB", "GiB", "TiB"});
}

[[nodiscard]] std::string time_text(figure microseconds) {
    return scaled(microseconds, 1000, {"us", "ms", "s"});
}

[[nodiscard]] std::string uptime_text(figure seconds) {
    if (!seconds) {
        return "-";
    }
    for (const auto& [length, unit] :
         {std::pair(86'400.0, "d"), std::pair(3'600.0, "h"), std::pair(60.0, "m")}) {
        if (*seconds >= 2 * length) {
            return fixed(*seconds / length, 0, unit);
        }
    }
    return fixed(*seconds, 0, "s");
}

[[nodiscard]] std::string percent_text(figure part, figure whole) {
    return part && whole && *whole > 0 ? fixed(100 * *part / *whole, 0, "%") : "-";
}

/// The increase of counters between the last two samples of a host.
class rates {
public:
    /// `before` is null if there is no earlier value.
    rates(const host_watcher& host, const fields& now, const fields* before) : now_(now), before_(before) {
        const std::optional<node_sample>& latest = host.latest();
        const std::optional<node_sample>& previous = host.previous();
        if (latest && previous) {
            seconds_ = std::chrono::duration<double>(latest->taken - previous->taken).count();
        }
    }

    [[nodiscard]] figure per_second(std::string_view name) const {
        const figure last = now_.number(name);
        const figure first = before_ != nullptr ? before_->number(name) : std::nullopt;
        return last && first && *last >= *first && seconds_ > 0 ? figure((*last - *first) / seconds_)
                                                                : std::nullopt;
    }

private:
    const fields& now_;
    const fields* before_;
    double seconds_ = 0;
};

[[nodiscard]] std::string state_of(const host_watcher& host) {
    if (const auto& failure = host.failure()) {
        using kind = poll_failure::kind;
        return failure->what == kind::down ? "down" : failure->what == kind::timeout ? "timeout" : "error";
    }
    const std::optional<node_sample>& latest = host.latest();
    if (!latest) {
        return "connecting";
    }
    // The verdict covers the health of the node.
    return latest->node.text("loading") == "1" ? "loading" : "open";
}

void add_node(table& nodes, const host_watcher& host) {
    const std::string state = state_of(host);
    const std::optional<node_sample>& latest = host.latest();
    if (!latest) {
        const auto& failure = host.failure();
        nodes.add({resp_client::printable(host.address()), "-", state},
                  failure ? line_style::failure : line_style::plain, failure ? failure->text : "");
        return;
    }
    const fields& node = latest->node;
    const std::optional<node_sample>& previous = host.previous();
    const rates rate(host, node, previous ? &previous->node : nullptr);
    const figure user = rate.per_second("used_cpu_user");
    const figure system = rate.per_second("used_cpu_sys");
    const figure limit = node.number("maxmemory");
    nodes.add({resp_client::printable(host.address()), node.text("phoenix_id"), state,
               uptime_text(node.number("uptime_in_seconds")), count_text(node.number("keys").value_or(0)),
               count_text(node.number("connected_clients")),
               count_text(rate.per_second("total_commands_processed")),
               percent_text(user && system ? figure(*user + *system) : std::nullopt, 1),
               bytes_text(node.number("used_memory")), bytes_text(limit > 0.0 ? limit : std::nullopt),
               count_text(node.number("phoenix_links"))},
              state == "open" ? line_style::plain : line_style::warning);
}

[[nodiscard]] std::string transfer_text(const fields& peer, const std::string& direction) {
    const figure objects = peer.number("transfer_" + direction + "_keys");
    return objects ? fmt::format("{} {}/{} keys  ", direction, count_text(objects),
                                 count_text(peer.number("transfer_" + direction + "_expected_keys")))
                   : "";
}

[[nodiscard]] const fields* find_peer(const std::optional<node_sample>& sample, const std::string& id) {
    if (!sample) {
        return nullptr;
    }
    const auto found =
        std::ranges::find(sample->peers, id, [](const fields& each) { return each.text("peer"); });
    return found != sample->peers.end() ? &*found : nullptr;
}

void add_peers(table& links, const host_watcher& host, const node_sample& sample) {
    const std::string id = sample.node.text("phoenix_id");
    for (const fields& peer : sample.peers) {
        const rates rate(host, peer, find_peer(host.previous(), peer.text("peer")));
        const std::string transfers = transfer_text(peer, "in") + transfer_text(peer, "out");
        const bool is_lagging = peer.number("backlog_age_us") >= lagging_us || !transfers.empty();
        links.add({id, peer.text("peer"), peer.text("reason"), time_text(peer.number("backlog_age_us")),
                   count_text(peer.number("backlog_batches")), bytes_text(peer.number("backlog_bytes")),
                   percent_text(peer.number("unacknowledged_bytes"), peer.number("window_bytes")),
                   time_text(peer.number("round_trip_us")), bytes_text(rate.per_second("sent_bytes")),
                   bytes_text(rate.per_second("received_bytes"))},
                  peer.text("linked") != "1" ? line_style::failure
                  : is_lagging               ? line_style::warning
                                             : line_style::plain,
                  transfers);
    }
    // Add a row for each dialled address without a link. Skip addresses of known peers, which got their rows above.
    for (const fields& target : sample.unlinked) {
        if (find_peer(host.latest(), target.text("peer")) == nullptr) {
            links.add({id, "-", "unreachable"}, line_style::failure,
                      target.text("name") + ": " + target.text("reason"));
        }
    }
}

[[nodiscard]] std::string summary_of(std::span<const host_watcher> hosts) {
    std::size_t answering = 0;
    std::set<std::string> clusters;
    for (const host_watcher& each : hosts) {
        if (const std::optional<node_sample>& latest = each.latest()) {
            ++answering;
            clusters.insert(latest->node.text("phoenix_cluster"));
        }
    }
    clusters.erase("");
    std::string text = fmt::format("{} of {} hosts answer", answering, hosts.size());
    for (const std::string& each : clusters) {
        text += ", cluster " + each;
    }
    return text;
}

} // namespace

std::vector<line> view_of(std::span<const host_watcher> hosts, const line& verdict, std::size_t width) {
    table nodes({{"HOST", 8, false},
                 {"ID", 9},
                 {"STATE", 10, false},
                 {"UP", 1},
                 {"KEYS", 5},
                 {"CLIENTS", 0},
                 {"CMD/S", 7},
                 {"CPU", 3},
                 {"MEMORY", 6},
                 {"LIMIT", 2},
                 {"LINKS", 4}});
    table links({{"FROM", 9},
                 {"TO", 8},
                 {"REASON", 7, false},
                 {"LAG", 6},
                 {"BATCHES", 4},
                 {"BACKLOG", 5},
                 {"WINDOW", 1},
                 {"RTT", 0},
                 {"SENT/S", 3},
                 {"RECV/S", 2}});
    for (const host_watcher& each : hosts) {
        add_node(nodes, each);
        if (const std::optional<node_sample>& latest = each.latest()) {
            add_peers(links, each, *latest);
        }
    }
    std::vector<line> all{{summary_of(hosts)}, verdict};
    nodes.write(all, width);
    all.emplace_back();
    links.write(all, width);
    return all;
}

} // namespace top
