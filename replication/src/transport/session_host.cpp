#include "transport/session_host.hpp"

#include <phoenix/config.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/tls/context.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include "transport/session_constants.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <exception>
#include <utility>

namespace phoenix::replication {

namespace {

/// True if a session has ended because its data was altered or invalid, or because a certificate is no longer accepted.
[[nodiscard]] bool is_alarming(const std::exception_ptr& end) {
    if (const auto closed = failure_as<session_closed>(end)) {
        return closed->reason() == close_reason::altered || closed->reason() == close_reason::tls_failed ||
               closed->reason() == close_reason::protocol_violation;
    }
    const auto error = failure_as<std::system_error>(end);
    return error && error->code().category() == net::tls_category() &&
           error->code() != net::tls_errc::truncated;
}

} // namespace

/// Owns a session. The destructor removes the session and notifies the mesh_handler, unless run() has done so.
class session_host::owned_session {
public:
    owned_session(session_host& host, std::unique_ptr<session> talk) noexcept
        : host_(&host), talk_(std::move(talk)) {}

    owned_session(owned_session&&) noexcept = default;
    owned_session& operator=(owned_session&&) = delete;

    ~owned_session() {
        if (talk_ != nullptr) {
            host_->retire(*talk_, "not started");
        }
    }

    [[nodiscard]] session& operator*() const noexcept { return *talk_; }

    [[nodiscard]] session* operator->() const noexcept { return talk_.get(); }

private:
    session_host* host_;
    std::unique_ptr<session> talk_;
};

std::optional<handshake_refused> session_host::start(frame_stream frames, const session_peer& peer,
                                                     handshake::side side, const std::string& address) {
    PHOENIX_ASSERT(children_ != nullptr, "sessions start while the mesh runs");
    owned_session talk(*this,
                       std::make_unique<session>(state_.loop, session_id{++sessions_made_}, std::move(frames),
                                                 peer, side, address, state_.options));
    std::optional<handshake_refused> refusal = admit(*talk);
    if (refusal) {
        talk->end(*refusal);
    }
    children_->spawn(run(std::move(talk), !refusal));
    return refusal;
}

std::optional<handshake_refused> session_host::admit(session& added) {
    const crdt::replica_id& peer = added.peer().replica;
    // The handshake made the same check, but another connection may have become a session since.
    if (std::optional<handshake_refused> refusal = state_.sessions.check(peer, added.side())) {
        return refusal;
    }
    try {
        if (session* const present = state_.sessions.find(peer)) {
            close(*present, close_reason::replaced,
                  "a later connection between the same nodes replaces this one");
        }
        state_.sessions.insert(added);
        state_.handler.session_up(added);
    } catch (const handshake_refused& e) {
        state_.sessions.erase(added, e.what());
        return e;
    } catch (const std::exception& e) {
        state_.sessions.erase(added, e.what());
        return handshake_refused(close_reason::protocol_violation, e.what());
    }
    continue_counts(added);
    state_.refusals.erase(peer.node);
    // This may be the node that failed before it named itself. If not, that node is listed again at its next attempt.
    state_.refusals.erase(0);
    ++state_.counters.sessions;
    state_.loop.log(added.peer().is_admin_client() ? net::log_level::debug : net::log_level::info,
                    session_component, "link_up",
                    fmt::format("session with node {} at {}{}", to_string(peer), added.address(),
                                added.side() == handshake::side::dialer ? ", dialled" : ", accepted"),
                    {{"node", state_.who.self.node},
                     {"peer", peer.node},
                     {"incarnation", peer.incarnation},
                     {"address", added.address()},
                     {"dialled", added.side() == handshake::side::dialer}});
    return std::nullopt;
}

void session_host::continue_counts(session& added) noexcept {
    const auto earlier = std::ranges::find(ended_, added.peer().replica, &ended_session::peer);
    if (earlier != ended_.end()) {
        added.set_earlier(earlier->total);
        state_.counters.ended_received_bytes -= earlier->total.received_bytes;
        state_.counters.ended_sent_bytes -= earlier->total.sent_bytes;
        *earlier = {};
    }
}

net::task<> session_host::run(owned_session talk, bool is_admitted) {
    std::exception_ptr end;
    try {
        co_await talk->run(state_.handler);
    } catch (...) {
        end = std::current_exception();
    }
    const std::optional<session_closed> closed = failure_as<session_closed>(end);
    retire(*talk, net::message_of(end), closed ? std::optional(closed->reason()) : std::nullopt);
    if (net::loop::is_cancellation(end)) {
        std::rethrow_exception(end);
    }
    log_end(*talk, end, is_admitted);
    if (closed) {
        state_.check_fenced(*closed);
    }
}

void session_host::log_end(const session& gone, const std::exception_ptr& end, bool was_admitted) const {
    const std::string who =
        fmt::format("session with node {} at {}", to_string(gone.peer().replica), gone.address());
    const std::string why = net::message_of(end);
    if (!was_admitted) {
        state_.loop.log(net::log_level::debug, session_component, "link_duplicate",
                        fmt::format("no {}: {}", who, why),
                        {{"node", state_.who.self.node}, {"address", gone.address()}, {"reason", why}});
        return;
    }
    // A replacement is normal if two nodes dial each other.
    const auto closed = failure_as<session_closed>(end);
    const bool is_usual =
        gone.peer().is_admin_client() || (closed && closed->reason() == close_reason::replaced);
    const net::log_level level = is_alarming(end) ? net::log_level::warning
                                 : is_usual       ? net::log_level::debug
                                                  : net::log_level::info;
    state_.loop.log(level, session_component, "link_down", who + " ended: " + why,
                    {{"node", state_.who.self.node},
                     {"peer", gone.peer().replica.node},
                     {"address", gone.address()},
                     {"reason", why}});
}

void session_host::retire(session& gone, const std::string& why, std::optional<close_reason> reason) {
    if (state_.sessions.erase(gone, why, reason)) {
        const session::traffic total = gone.total();
        ended_[next_ended_++ % ended_.size()] = {gone.peer().replica, total};
        state_.counters.ended_received_bytes += total.received_bytes;
        state_.counters.ended_sent_bytes += total.sent_bytes;
        state_.handler.session_down(gone, why);
    }
}

void session_host::close(session& which, close_reason reason, const std::string& text) {
    retire(which, text, reason);
    which.end(session_closed(reason, text));
}

void session_host::close_all(close_reason reason, const std::string& text) {
    for (session* const each : state_.sessions.all()) {
        close(*each, reason, text);
    }
}

void session_host::cut(node_id node) {
    while (session* const current = state_.sessions.find(node)) {
        close(*current, close_reason::cut,
              fmt::format("node {} was told to have no link to node {}", state_.who.self.node, node));
    }
    state_.sessions.set_cut(node, true);
}

} // namespace phoenix::replication
