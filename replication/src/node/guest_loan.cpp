// Implements borrow_identity().
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/net/connect.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/node.hpp>

#include "node/guest_methods.hpp"
#include "node/node_impl.hpp"
#include "transport/backoff.hpp"
#include "transport/command_link.hpp"

#include <fmt/format.h>

#include <chrono>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication {

namespace {

/// A process that asks the nodes in node_options::peers for an identity, one after the other.
class applicant {
public:
    applicant(net::loop& loop, node_options& options) noexcept : loop_(loop), options_(options) {}

    /// Completes the options. Throws if the cluster is full, or if all peers refuse this process.
    [[nodiscard]] net::task<> run() {
        const session_options pacing = session_options_of(options_);
        const net::monotonic_time warning_due = net::later(loop_.now(), std::chrono::seconds(5));
        std::map<std::string, std::string> logged;
        for (backoff pauses(loop_, pacing.first_pause, pacing.longest_pause);;) {
            may_retry_ = false;
            for (const std::string& name : options_.peers) {
                if (co_await try_name(name)) {
                    co_return;
                }
            }
            if (!may_retry_) {
                throw_error(errc::refused, describe_failures());
            }
            if (loop_.now() >= warning_due && std::exchange(logged, failures_) != failures_) {
                loop_.log(net::log_level::warning, detail::node_component, "guest_waiting",
                          describe_failures() + "; trying again");
            }
            co_await net::sleep_for(pauses.next());
        }
    }

    [[nodiscard]] std::string describe_failures() const {
        std::string text = "joining as a guest: no member has admitted this process";
        for (const auto& [address, failure] : failures_) {
            text += fmt::format("; {}: {}", address, failure);
        }
        return text;
    }

private:
    [[nodiscard]] net::task<bool> try_name(std::string name) {
        std::vector<net::endpoint> found;
        try {
            found = co_await net::resolve_address(name);
        } catch (const std::system_error& e) {
            rethrow_if_canceled(e);
            if (e.code() == net::errc::invalid_endpoint) {
                throw;
            }
            note_failure(name, e.code(), e.what());
        }
        for (const net::endpoint& address : found) {
            failures_.try_emplace(address.to_string(), "no answer");
            const result<> loan = co_await try_address(address);
            if (loan.error == errc::limit_exceeded) {
                throw_error(errc::limit_exceeded, "joining as a guest: " + loan.reason);
            }
            if (loan) {
                co_return true;
            }
            note_failure(address.to_string(), loan.error, loan.reason);
        }
        co_return false;
    }

    [[nodiscard]] net::task<result<>> try_address(net::endpoint address) {
        handshake_options who =
            detail::handshake_of(options_, type_registry(), {node_id(codec::applicant_node), 1});
        command_link link(loop_, std::move(who), 2 * options_.links.handshake_deadline);
        for (std::size_t secret = 0;; ++secret) {
            try {
                co_await link.connect(address, secret);
                const result<codec::rpc_body> loan = co_await link.call(
                    detail::lend_method.name, codec::encode(codec::rpc_value(), link.node().frames));
                if (!loan) {
                    co_return result<>::rejected(loan.error, loan.reason);
                }
                const auto body = codec::decode<codec::rpc_value>(loan.value, link.node().frames);
                accept(crdt::decode<crdt::replica_id>(body.value), link.local_endpoint());
                co_return result<>();
            } catch (const std::system_error& e) {
                rethrow_if_canceled(e);
                const auto refusal = failure_as<handshake_refused>(std::current_exception());
                if (!refusal || refusal->reason() != close_reason::wrong_proof ||
                    secret == options_.secret_fallbacks.size()) {
                    // A busy node may refuse, too, but that passes.
                    const bool is_late = refusal && refusal->reason() == close_reason::too_slow;
                    co_return result<>::rejected(is_late ? make_error_code(errc::overloaded) : e.code(),
                                                 e.what());
                }
            }
        }
    }

    void accept(const crdt::replica_id& identity, const net::endpoint& local) {
        options_.id = identity.node;
        options_.incarnation = identity.incarnation;
        // Guests that can dial each other need no member as a relay.
        if (options_.listen.empty() && !options_.address && local.is_ip()) {
            options_.listen.push_back(local.with_port(0));
        }
    }

    void note_failure(const std::string& address, std::error_code error, std::string reason) {
        may_retry_ = may_retry_ || error != errc::refused;
        failures_[address] = std::move(reason);
    }

    net::loop& loop_;
    node_options& options_;
    std::map<std::string, std::string> failures_;
    /// True if a failure of the present round may pass by itself.
    bool may_retry_ = false;
};

} // namespace

net::task<node_options> borrow_identity(node_options options, net::nanoseconds timeout) {
    if (!options.is_guest) {
        co_return options;
    }
    options.validate();
    net::loop& loop = co_await net::this_loop();
    applicant asking(loop, options);
    try {
        co_await net::with_deadline(asking.run(), timeout);
    } catch (const std::system_error& e) {
        if (e.code() == net::errc::timed_out) {
            throw_error(errc::unavailable, asking.describe_failures());
        }
        throw;
    }
    co_return options;
}

} // namespace phoenix::replication
