#include <bench/runner/server_group.hpp>

#include <phoenix/net/loop.hpp>
#include <phoenix/net/when_all.hpp>

#include <algorithm>
#include <exception>
#include <stdexcept>
#include <utility>

namespace phoenix::bench {

namespace {

net::task<> name_in_errors(std::string address, net::task<> work) {
    try {
        co_await std::move(work);
    } catch (const std::exception& error) {
        if (net::loop::is_cancellation(std::current_exception())) {
            throw;
        }
        throw std::runtime_error(address + ": " + error.what());
    }
}

net::task<> run_together(std::vector<net::task<>> works) {
    co_await net::when_all(std::move(works));
}

net::task<> open_member(const plan* wanted, server_group::member* one) {
    one->server = co_await controlled_server::open(wanted, one->address);
}

net::task<> sample_member(bool is_first, server_group::member* one) {
    const std::optional<sample> taken = co_await one->server->take_sample(is_first);
    one->last = taken.value_or(one->last);
    if (is_first) {
        one->first = one->last;
        (void)one->arrivals.take_latencies();
    }
}

} // namespace

std::vector<std::string> split_addresses(std::string_view list) {
    std::vector<std::string> parts(1);
    for (const char letter : list) {
        if (letter == ',') {
            parts.emplace_back();
        } else {
            parts.back() += letter;
        }
    }
    return parts;
}

net::task<std::unique_ptr<far_side>> server_group::open(const plan* wanted, std::string addresses) {
    auto group = std::make_unique<server_group>();
    for (std::string& address : split_addresses(addresses)) {
        member& added = group->members_.emplace_back();
        added.index = group->members_.size() - 1;
        added.address = std::move(address);
    }
    net::task<> opening = group->for_each(std::bind_front(&open_member, wanted));
    co_await std::move(opening);
    co_return std::unique_ptr<far_side>(std::move(group));
}

net::task<> server_group::for_each(const std::function<net::task<>(member*)>& work) {
    std::vector<net::task<>> works;
    works.reserve(members_.size());
    for (member& each : members_) {
        works.push_back(name_in_errors(each.address, work(&each)));
    }
    return run_together(std::move(works));
}

net::task<net::stream> server_group::connect() {
    return members_.front().server->connect();
}

net::task<std::optional<sample>> server_group::take_sample(bool is_first) {
    net::task<> sampling = for_each(std::bind_front(&sample_member, is_first));
    co_await std::move(sampling);
    sample sum{.at_s = members_.front().last.at_s, .retransmissions = 0};
    for (const member& each : members_) {
        sum.cpu_s += each.last.cpu_s;
        sum.messages += each.last.messages;
        sum.sent_bytes += each.last.sent_bytes;
        sum.received_bytes += each.last.received_bytes;
        sum.deliveries += each.last.deliveries;
        sum.steps += each.last.steps;
        if (sum.obstacle.empty() && !each.last.obstacle.empty()) {
            sum.obstacle = each.address + ": " + each.last.obstacle;
        }
        sum.retransmissions = sum.retransmissions && each.last.retransmissions
                                  ? std::optional(*sum.retransmissions + *each.last.retransmissions)
                                  : std::nullopt;
        if (const std::optional<time_summary>& own = each.last.lateness) {
            const time_summary worst = sum.lateness.value_or(*own);
            sum.lateness = {std::max(worst.p50_ns, own->p50_ns), std::max(worst.p99_ns, own->p99_ns),
                            std::max(worst.max_ns, own->max_ns)};
        }
    }
    co_return sum;
}

net::task<> server_group::keep_alive() {
    return for_each([](member* each) { return each->server->keep_alive(); });
}

net::task<> server_group::end() {
    return for_each([](member* each) { return each->server->end(); });
}

boost::json::object server_group::machine() const {
    boost::json::object common;
    for (const auto& field : members_.front().server->machine()) {
        const auto agrees = [&](const member& each) {
            return each.server->machine()[field.key()] == field.value();
        };
        if (std::ranges::all_of(members_, agrees)) {
            common[field.key()] = field.value();
        }
    }
    return common;
}

std::vector<node_result> server_group::finish_nodes(net::monotonic_time end, net::monotonic_time now) {
    std::vector<node_result> results;
    results.reserve(members_.size());
    for (member& each : members_) {
        each.arrivals.end_at(end);
        each.arrivals.give_up(now);
        results.push_back({.address = each.address,
                           .machine = each.server->machine(),
                           .total = each.last - each.first,
                           .latencies_ns = each.arrivals.take_latencies(),
                           .clock = each.clock});
    }
    return results;
}

} // namespace phoenix::bench
