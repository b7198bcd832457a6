#include <phoenix/replication/session/directory.hpp>

#include <phoenix/net/connect.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/session/backoff.hpp>

#include <algorithm>
#include <cstddef>
#include <exception>
#include <map>
#include <utility>

namespace phoenix::replication {

namespace {

/// Maximum number of addresses that are dialled for one name.
constexpr std::size_t addresses_max = 1024;

} // namespace

directory::directory(net::loop& owner, session_table& sessions, session_connector& connector,
                     const session_options& how)
    : loop_(owner), sessions_(sessions), connector_(connector), options_(how) {}

bool directory::add(const std::string& name) {
    if (!net::endpoint::try_parse(name)) {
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

bool directory::remove(std::string_view name) {
    const auto found = find(name);
    if (found == entries_.end()) {
        return false;
    }
    (*found)->is_removed.set();
    entries_.erase(found);
    connector_.targets_changed();
    return true;
}

std::list<std::shared_ptr<directory::entry>>::const_iterator directory::find(std::string_view name) const {
    return std::ranges::find(entries_, name, [](const auto& each) { return std::string_view(each->name); });
}

std::vector<target_status> directory::status() const {
    std::vector<target_status> all;
    for (const auto& each : entries_) {
        std::map<net::address_family, bool> spare;
        for (const dialer& one : each->dialers) {
            target_status& row = all.emplace_back(one.status());
            if (row.is_missing()) {
                const auto [family, is_new] = spare.try_emplace(one.address().family());
                family->second = is_new ? is_spare(*each, family->first) : family->second;
                row.is_spare = family->second;
            }
        }
        if (each->dialers.empty()) {
            target_status& row = all.emplace_back();
            row.name = each->name;
            row.failure = each->failure;
        }
    }
    return all;
}

net::task<> directory::run() {
    co_await net::with_scope(&directory::serve, this);
}

net::task<> directory::serve(net::scope& children, directory* self) {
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

net::task<> directory::follow(std::shared_ptr<entry> which) {
    co_await net::when_any(net::with_scope(&directory::dial_all, this, which.get()),
                           which->is_removed.wait());
}

// --- One name.

net::task<> directory::dial_all(net::scope& dialers, directory* self, entry* which) {
    if (const auto address = net::endpoint::try_parse(which->name)) {
        self->update(dialers, *which, {*address});
        co_await dialers.join();
        co_return;
    }
    backoff pauses(self->loop_, self->options_.first_pause, self->options_.longest_pause);
    for (;;) {
        co_await self->resolve(dialers, *which);
        const net::monotonic_time resolved = self->loop_.now();
        do {
            co_await net::sleep_for(pauses.next());
        } while (is_settled(*which) && self->loop_.now() - resolved < self->options_.resolve_interval);
    }
}

net::task<> directory::resolve(net::scope& dialers, entry& which) {
    std::exception_ptr failure;
    std::vector<net::endpoint> found;
    try {
        found = co_await net::resolve_address(which.name);
    } catch (...) {
        failure = std::current_exception();
    }
    if (!failure) {
        which.failure.clear();
        update(dialers, which, found);
        co_return;
    }
    if (net::loop::is_cancellation(failure)) {
        std::rethrow_exception(failure);
    }
    // Addresses from earlier resolutions are still dialled.
    std::string why = net::message_of(failure);
    const bool is_news = why != which.failure;
    loop_.log(is_news ? net::log_level::info : net::log_level::debug, session_component, "resolve_failed",
              "no address for " + which.name + ", retrying: " + why,
              {{"address", which.name}, {"reason", why}});
    if (is_news) {
        which.failure = std::move(why);
        connector_.targets_changed();
    }
}

void directory::update(net::scope& dialers, entry& which, const std::vector<net::endpoint>& found) {
    for (dialer& each : which.dialers) {
        each.set_dropped(std::ranges::find(found, each.address()) == found.end());
    }
    for (const net::endpoint& each : found) {
        if (std::ranges::find(which.dialers, each, &dialer::address) != which.dialers.end()) {
            continue;
        }
        if (which.dialers.size() >= addresses_max) {
            loop_.log(net::log_level::warning, session_component, "too_many_addresses",
                      which.name + " has too many addresses: only " + std::to_string(addresses_max) +
                          " of them are dialled",
                      {{"address", which.name}});
            break;
        }
        which.dialers.emplace_back(loop_, which.name, each, sessions_, connector_, options_);
        dialers.spawn(dial(which, std::prev(which.dialers.end())));
        connector_.targets_changed();
    }
}

net::task<> directory::dial(entry& of, std::list<dialer>::iterator which) {
    co_await which->run();
    of.dialers.erase(which);
    connector_.targets_changed();
}

bool directory::is_spare(const entry& which, net::address_family family) {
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

bool directory::is_settled(const entry& which) {
    return !which.dialers.empty() && std::ranges::all_of(which.dialers, [&which](const dialer& each) {
        return each.is_settled() || is_spare(which, each.address().family());
    });
}

} // namespace phoenix::replication
