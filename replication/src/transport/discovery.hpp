// The names and addresses that a node dials. Names are resolved periodically, and each of their addresses has a dialer.
//
//   directory peers(loop, sessions, connector, options);
//   peers.add("peers.internal:7000");               // before or while it runs
//   co_await peers.run();
//
// One name can stand for all nodes of a cluster, including the local one. If a name no longer resolves to an address,
// that address is dropped as soon as no peer answers there. If a lookup fails, the last addresses stay.
//
// A service name (net/connect.hpp) stands for the targets of its SRV records. All targets are dialled, whatever their
// priority and weight, since a node needs a link to each peer. Each target is resolved separately, so one that fails
// does not affect the others. Use only on the loop's thread.
#pragma once

#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/status.hpp>

#include "transport/dialer.hpp"
#include "transport/session_table.hpp"

#include <list>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication {

class discovery {
public:
    /// All arguments must outlive the directory.
    discovery(net::loop& owner, session_table& sessions, session_connector& connector,
              const session_options& options);

    discovery(const discovery&) = delete;
    discovery& operator=(const discovery&) = delete;

    /// Starts to dial a name: "HOST:PORT", a service name, or an endpoint's text (net::endpoint::parse). Returns false
    /// if the name is present already. Throws net::errc::invalid_endpoint.
    bool add(const std::string& name);

    /// Stops dialling the addresses of a name; sessions stay up. Returns false if the name is not present.
    bool remove(std::string_view name);

    /// Returns a row for each address, and one for each name without addresses. Names appear in the order added.
    /// The targets of a service appear under their own names.
    [[nodiscard]] std::vector<target_status> status() const;

    /// Dials until the task is cancelled. Call once.
    [[nodiscard]] net::task<> run();

private:
    struct entry {
        std::string name;
        std::list<dialer> dialers;
        /// Reason why the last resolution failed; empty if it succeeded.
        std::string failure;
        net::event is_removed;
        /// For a service, an entry for each of its targets. A service has no dialers of its own.
        std::list<entry> targets;
        /// True for a target that its service no longer lists. The entry ends with its last dialer.
        bool is_withdrawn = false;
    };

    [[nodiscard]] static net::task<> serve(net::scope& children, discovery* self);
    [[nodiscard]] net::task<> follow(std::shared_ptr<entry> which);
    [[nodiscard]] static net::task<> dial_all(net::scope& dialers, discovery* self, entry* which);
    [[nodiscard]] net::task<> resolve(net::scope& dialers, entry& which);
    [[nodiscard]] net::task<> resolve_targets(net::scope& children, entry& service);
    [[nodiscard]] net::task<> follow_target(entry& service, std::list<entry>::iterator target);
    void set_failure(entry& which, std::string why);
    void warn_of_too_many(const entry& which);
    static void add_rows(const entry& which, std::vector<target_status>& all);
    void update(net::scope& dialers, entry& which, const std::vector<net::endpoint>& found);
    [[nodiscard]] net::task<> dial(entry& of, std::list<dialer>::iterator which);
    [[nodiscard]] static bool is_spare(const entry& which, net::address_family family);
    [[nodiscard]] static bool is_settled(const entry& which);
    [[nodiscard]] std::list<std::shared_ptr<entry>>::const_iterator find(std::string_view name) const;

    net::loop& loop_;
    session_table& sessions_;
    session_connector& connector_;
    const session_options& options_;
    std::list<std::shared_ptr<entry>> entries_;
    /// Null unless run() is active.
    net::scope* children_ = nullptr;
};

} // namespace phoenix::replication
