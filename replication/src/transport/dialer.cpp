#include "transport/dialer.hpp"

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/result.hpp>
#include <phoenix/net/sleep.hpp>

#include "base/pacing.hpp"
#include "transport/backoff.hpp"
#include "transport/session_constants.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <system_error>
#include <utility>

namespace phoenix::replication {

namespace {

/// Longest interval at which an address is dialled again if it led to this node itself, or to a node that has not
/// announced it. Whenever a different node answers, the interval restarts at `first_recheck`, or at
/// `first_pause` if the node that answered before is missing. A node with more than 16 links waits up to 5 times
/// this interval longer if the peer has answered at no other address.
constexpr net::nanoseconds recheck_interval = std::chrono::minutes(1);

} // namespace

dialer::dialer(net::loop& owner, std::string name, const net::endpoint& where, session_table& sessions,
               session_connector& connector, const session_options& options)
    : loop_(owner), name_(std::move(name)), address_(where), sessions_(sessions), connector_(connector),
      options_(options) {}

net::task<> dialer::run() {
    backoff pauses(loop_, options_.first_pause, options_.longest_pause);
    net::monotonic_time hurried_until = loop_.now();
    net::nanoseconds recheck = first_recheck;
    for (;;) {
        net::task<dial_result> attempt = loop_.now() < hurried_until
                                             ? connect_in_hurry()
                                             : connector_.connect(address_, options_.connect_deadline);
        const dial_result result = co_await std::move(attempt);
        const node_id earlier = peer_.node;
        apply(result);
        if (peer_.node != earlier) {
            // The connection may have been misdirected. That is likely if the node that was at this address is missing.
            const bool is_missing = earlier != 0 && sessions_.find(earlier) == nullptr;
            recheck = std::min(is_missing ? options_.first_pause : first_recheck, recheck_interval);
        }
        if (is_dropped_ && !is_linked()) {
            co_return;
        }
        if (last_.is_self) {
            // The network cannot misdirect a connection to a local address.
            const net::nanoseconds pause = last_.is_local ? recheck_interval : recheck;
            co_await net::sleep_for(pause);
            recheck = doubled(recheck, recheck_interval);
        } else if (is_linked() || sessions_.is_cut(peer_.node)) {
            const net::monotonic_time began = loop_.now();
            const std::uint64_t heals = sessions_.heals(peer_.node);
            co_await while_linked(recheck);
            recheck = doubled(recheck, recheck_interval);
            if (sessions_.heals(peer_.node) != heals || loop_.now() - began >= options_.longest_pause) {
                // Reset the backoff after a cut link was healed, or after a long session.
                pauses.reset();
            }
            // Sessions that fail at once are left to the backoff.
            if (loop_.now() - began >= options_.recovery_time / 10) {
                hurried_until = loop_.now() + options_.recovery_time;
            }
        }
        net::nanoseconds pause = pauses.next();
        if (loop_.now() < hurried_until) {
            pause = std::min(pause, options_.recovery_time / 50);
        }
        co_await net::sleep_for(pause);
    }
}

net::task<dial_result> dialer::connect_in_hurry() {
    const net::nanoseconds deadline = options_.recovery_time * 2 / 5;
    try {
        co_return co_await net::with_deadline(
            connector_.connect(address_, std::min(options_.connect_deadline, options_.recovery_time / 10)),
            deadline);
    } catch (const std::system_error& e) {
        if (e.code() != net::errc::timed_out) {
            throw;
        }
    }
    dial_result result;
    result.failure = fmt::format("no session within {} ms", deadline / std::chrono::milliseconds(1));
    co_return result;
}

void dialer::apply(const dial_result& result) {
    const bool has_changed = result.is_self != last_.is_self || result.is_local != last_.is_local ||
                             result.failure != last_.failure || result.peer != last_.peer;
    log(result);
    last_ = result;
    if (last_.is_self) {
        peer_ = {};
    } else if (last_.peer.node != 0) {
        peer_ = last_.peer;
    }
    if (has_changed) {
        connector_.targets_changed();
    }
}

void dialer::log(const dial_result& result) {
    const std::string& address = address_text_;
    const std::string where = name_ == address ? address : fmt::format("{} ({})", name_, address);
    if (result.is_self) {
        loop_.log(last_.is_self ? net::log_level::debug : net::log_level::info, session_component,
                  "dialled_self",
                  where + (result.is_local ? " is this node itself"
                                           : " leads back to this node, although it is not a local address"),
                  {{"node", sessions_.self()}, {"address", address}});
        return;
    }
    if (result.failure.empty() || result.is_duplicate) {
        return;
    }
    // The text of a refusal can differ each time, so refusals are compared by reason and other failures by text.
    // Only the text tells the failures of TLS apart.
    const bool compares_text = !result.refusal || result.refusal == close_reason::tls_failed;
    const bool is_new = last_.is_duplicate || result.refusal != last_.refusal ||
                        (compares_text && result.failure != last_.failure);
    const net::log_level level = result.refusal ? net::log_level::warning : net::log_level::info;
    loop_.log(is_new ? level : net::log_level::debug, session_component, "dial_failed",
              fmt::format("no link to {}, retrying: {}", where, result.failure),
              {{"node", sessions_.self()},
               {"address", address},
               {"reason", result.failure},
               {"refused", result.refusal.has_value()}});
}

bool dialer::is_linked() const noexcept {
    return sessions_.has_direct(last_.peer);
}

net::task<> dialer::while_linked(net::nanoseconds recheck) {
    sessions_.note_address(peer_, address_text_);
    const bool is_missing = co_await until_missing(recheck);
    const bool is_doubtful = recheck < first_recheck || sessions_.has_several_addresses(peer_.node);
    if (!is_missing && !is_doubtful && are_many_links(sessions_.peers())) {
        // Each check costs a handshake. These must not all come at once.
        const net::nanoseconds delay =
            recheck_interval / 1000 * static_cast<std::int64_t>(1000 + loop_.random() % 4000);
        [[maybe_unused]] const bool has_ended = co_await until_missing(delay);
    }
    while (sessions_.has_direct(peer_) && is_named(sessions_.announced(peer_.node))) {
        co_await sessions_.until_changed(peer_.node);
    }
}

net::task<bool> dialer::until_missing(net::nanoseconds timeout) {
    const auto missing = co_await net::as_result(net::with_deadline(sessions_.until_missing(peer_), timeout));
    if (!missing && missing.error() != net::errc::timed_out) {
        co_return net::detail::failure_of(missing);
    }
    co_return missing.has_value();
}

target_status dialer::status() const {
    target_status now;
    now.name = name_;
    now.address = address_text_;
    now.node = peer_.node;
    now.is_self = last_.is_self;
    now.is_local = last_.is_local;
    now.is_linked = is_linked();
    if (!now.is_linked) {
        now.failure = !last_.failure.empty() ? last_.failure : sessions_.last_end(peer_.node);
    }
    return now;
}

} // namespace phoenix::replication
