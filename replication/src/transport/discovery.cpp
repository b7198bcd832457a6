#include "transport/discovery.hpp"

#include <phoenix/net/connect.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/net/with_scope.hpp>

#include "transport/backoff.hpp"
#include "transport/session_constants.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <exception>
#include <map>
#include <set>
#include <utility>

namespace phoenix::replication {

namespace {

/// Longest interval at which a name is resolved again while the peers at all its addresses are linked. The interval
/// starts at `first_recheck`. While a peer is missing, it is between `first_pause` and `longest_pause`.
constexpr net::nanoseconds resolve_interval = std::chrono::seconds(10);

/// Maximum number of addresses that are dialled for one name, and of targets for one service.
constexpr std::size_t addresses_max = 1024;

} // namespace

discovery::discovery(net::loop& owner, session_table& sessions, session_connector& connector,
                     const session_options& options)
    : loop_(owner), sessions_(sessions), connector_(connector), options_(options) {}

bool discovery::add(const std::string& name) {
    if (!net::endpoint::try_parse(name) && !net::is_service_name(name)) {
        static_cast<void>(net::host_and_port::parse(name));
    }
    if (find(name) != entries_.end()) {
        return false;
    }
    const auto added = std::make_shared<entry>();
    added->name = name;
    entries_.push_back(added);
    if (children_ != nullptr) {
        children_->spawn(follow(added));
    }
    connector_.targets_changed();
    return true;
}

bool discovery::remove(std::string_view name) {
    const auto found = find(name);
    if (found == entries_.end()) {
        return false;
    }
    (*found)->is_removed.set();
    entries_.erase(found);
    connector_.targets_changed();
    return true;
}

std::list<std::shared_ptr<discovery::entry>>::const_iterator discovery::find(std::string_view name) const {
    return std::ranges::find(entries_, name, [](const auto& each) { return std::string_view(each->name); });
}

std::vector<target_status> discovery::status() const {
    std::vector<target_status> all;
    for (const auto& each : entries_) {
        add_rows(*each, all);
    }
    return all;
}

void discovery::add_rows(const entry& which, std::vector<target_status>& all) {
    std::map<net::address_family, bool> spare;
    for (const dialer& one : which.dialers) {
        target_status& row = all.emplace_back(one.status());
        if (row.is_missing()) {
            const auto [family, is_new] = spare.try_emplace(one.address().family());
            family->second = is_new ? is_spare(which, family->first) : family->second;
            row.is_spare = family->second;
        }
    }
    for (const entry& each : which.targets) {
        add_rows(each, all);
    }
    if (which.dialers.empty() && which.targets.empty() && !which.is_withdrawn) {
        target_status& row = all.emplace_back();
        row.name = which.name;
        row.failure = which.failure;
    }
}

net::task<> discovery::run() {
    co_await net::with_scope(&discovery::serve, this);
}

net::task<> discovery::serve(net::scope& children, discovery* self) {
    self->children_ = &children;
    for (const auto& each : self->entries_) {
        children.spawn(self->follow(each));
    }
    // Waits for cancellation, since names can be added at any time.
    net::event stopped;
    std::exception_ptr end;
    try {
        co_await stopped.wait();
    } catch (...) {
        end = std::current_exception();
    }
    self->children_ = nullptr;
    std::rethrow_exception(end);
}

net::task<> discovery::follow(std::shared_ptr<entry> which) {
    co_await net::when_any(net::with_scope(&discovery::dial_all, this, which.get()),
                           which->is_removed.wait());
}

// --- One name.

net::task<> discovery::dial_all(net::scope& dialers, discovery* self, entry* which) {
    if (const auto address = net::endpoint::try_parse(which->name)) {
        self->update(dialers, *which, {*address});
        co_await dialers.join();
        co_return;
    }
    backoff pauses(self->loop_, self->options_.first_pause, self->options_.longest_pause);
    const net::nanoseconds longest = resolve_interval;
    const net::nanoseconds first = std::min(first_recheck, longest);
    net::nanoseconds interval = first;
    while (!which->is_withdrawn || !which->dialers.empty()) {
        if (which->is_withdrawn) {
            self->update(dialers, *which, {});
        } else {
            co_await self->resolve(dialers, *which);
        }
        const net::monotonic_time resolved = self->loop_.now();
        do {
            co_await net::sleep_for(pauses.next());
        } while (is_settled(*which) && self->loop_.now() - resolved < interval);
        interval = is_settled(*which) ? doubled(interval, longest) : first;
    }
}

net::task<> discovery::resolve(net::scope& dialers, entry& which) {
    try {
        if (net::is_service_name(which.name)) {
            co_await resolve_targets(dialers, which);
        } else {
            const std::vector<net::endpoint> found = co_await net::resolve_address(which.name);
            which.failure.clear();
            update(dialers, which, found);
        }
    } catch (...) {
        if (net::loop::is_cancellation(std::current_exception())) {
            throw;
        }
        // Addresses from earlier resolutions are still dialled.
        set_failure(which, net::message_of(std::current_exception()));
    }
}

net::task<> discovery::resolve_targets(net::scope& children, entry& service) {
    const std::vector<net::service_record> records = co_await net::resolve_service(service.name);
    // Sorted, so that the status does not show the random order of the records.
    std::set<std::string> listed;
    for (const net::service_record& each : records) {
        if (listed.size() < addresses_max) {
            listed.insert(fmt::format("{}:{}", each.target, each.port));
        }
    }
    for (entry& each : service.targets) {
        const bool is_withdrawn = listed.erase(each.name) == 0;
        if (std::exchange(each.is_withdrawn, is_withdrawn) != is_withdrawn) {
            connector_.targets_changed();
        }
    }
    if (records.size() > addresses_max || service.targets.size() + listed.size() > addresses_max) {
        warn_of_too_many(service);
    }
    for (const std::string& name : listed) {
        if (service.targets.size() < addresses_max) {
            service.targets.emplace_back().name = name;
            children.spawn(follow_target(service, std::prev(service.targets.end())));
            connector_.targets_changed();
        }
    }
    if (records.empty()) {
        set_failure(service, "the domain does not offer this service");
    } else {
        service.failure.clear();
    }
}

net::task<> discovery::follow_target(entry& service, std::list<entry>::iterator target) {
    co_await net::with_scope(&discovery::dial_all, this, &*target);
    service.targets.erase(target);
    connector_.targets_changed();
}

void discovery::set_failure(entry& which, std::string why) {
    const bool is_new = why != which.failure;
    loop_.log(is_new ? net::log_level::info : net::log_level::debug, session_component, "resolve_failed",
              fmt::format("no address for {}, retrying: {}", which.name, why),
              {{"address", which.name}, {"reason", why}});
    if (is_new) {
        which.failure = std::move(why);
        connector_.targets_changed();
    }
}

void discovery::warn_of_too_many(const entry& which) {
    loop_.log(
        net::log_level::warning, session_component, "too_many_addresses",
        fmt::format("{} has too many addresses: only {} of them are dialled", which.name, addresses_max),
        {{"address", which.name}});
}

void discovery::update(net::scope& dialers, entry& which, const std::vector<net::endpoint>& found) {
    for (dialer& each : which.dialers) {
        each.set_dropped(!std::ranges::contains(found, each.address()));
    }
    for (const net::endpoint& each : found) {
        if (std::ranges::contains(which.dialers, each, &dialer::address)) {
            continue;
        }
        if (which.dialers.size() >= addresses_max) {
            warn_of_too_many(which);
            break;
        }
        which.dialers.emplace_back(loop_, which.name, each, sessions_, connector_, options_);
        dialers.spawn(dial(which, std::prev(which.dialers.end())));
        connector_.targets_changed();
    }
}

net::task<> discovery::dial(entry& of, std::list<dialer>::iterator which) {
    co_await which->run();
    of.dialers.erase(which);
    connector_.targets_changed();
}

bool discovery::is_spare(const entry& which, net::address_family family) {
    std::size_t same = 0;
    std::size_t others = 0;
    for (const dialer& each : which.dialers) {
        if (each.address().family() == family) {
            ++same;
        } else if (each.is_settled()) {
            ++others;
        } else {
            return false;
        }
    }
    return others > 0 && others >= same;
}

bool discovery::is_settled(const entry& which) {
    if (!which.targets.empty()) {
        return std::ranges::all_of(which.targets, &discovery::is_settled);
    }
    return !which.dialers.empty() && std::ranges::all_of(which.dialers, [&which](const dialer& each) {
        return each.is_settled() || is_spare(which, each.address().family());
    });
}

} // namespace phoenix::replication
