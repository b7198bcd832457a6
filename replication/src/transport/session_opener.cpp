#include "transport/session_opener.hpp"

#include <phoenix/config.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/stream.hpp>

#include "transport/socket_transport.hpp"

#include <fmt/format.h>

#include <chrono>
#include <exception>
#include <memory>
#include <optional>
#include <string>
#include <system_error>
#include <utility>

namespace phoenix::replication {

namespace {

[[nodiscard]] std::string connect_failure(const std::exception_ptr& failure, net::nanoseconds deadline) {
    const auto error = failure_as<std::system_error>(failure);
    if (error && error->code() == net::errc::timed_out) {
        return fmt::format("no connection within {} ms", deadline / std::chrono::milliseconds(1));
    }
    return net::message_of(failure);
}

} // namespace

/// Reserves a peer process for one dialled connection: no other dialled connection can open a session with it.
class session_opener::claim {
public:
    explicit claim(session_opener& owner) noexcept : owner_(owner) {}

    claim(const claim&) = delete;
    claim& operator=(const claim&) = delete;

    ~claim() {
        if (process_) {
            owner_.claimed_.erase(*process_);
        }
    }

    /// Returns a refusal if another connection has claimed the process.
    [[nodiscard]] std::optional<handshake_refused> take(const crdt::replica_id& process) {
        PHOENIX_ASSERT(!process_, "a connection claims one process", process.node, process.incarnation);
        if (!owner_.claimed_.insert(process).second) {
            return handshake_refused(
                close_reason::replaced,
                fmt::format("node {} is opening a session with node {} on another connection",
                            owner_.state_.who.self.node, process.node));
        }
        process_ = process;
        return std::nullopt;
    }

private:
    session_opener& owner_;
    std::optional<crdt::replica_id> process_;
};

net::task<dial_result> session_opener::connect(net::endpoint where, net::nanoseconds deadline) {
    for (std::size_t secret = 0;; ++secret) {
        const dial_result result = co_await connect_with(where, deadline, secret);
        // While the cluster rotates its secret, the peer may have a different one, so all fallbacks are tried in turn.
        if (result.refusal != close_reason::wrong_proof || secret == state_.who.secret_fallbacks.size()) {
            co_return result;
        }
    }
}

net::task<dial_result> session_opener::connect_with(net::endpoint where, net::nanoseconds deadline,
                                                    std::size_t secret) {
    std::unique_ptr<transport> connection;
    net::endpoint source;
    try {
        connection = co_await net::with_deadline(connect_socket(where, state_.options.stream), deadline);
        source = connection->plain_socket()->local_endpoint();
    } catch (...) {
        if (net::loop::is_cancellation(std::current_exception())) {
            throw;
        }
        dial_result failed;
        failed.failure = connect_failure(std::current_exception(), deadline);
        co_return failed;
    }
    ++state_.counters.dialled;
    frame_stream frames(std::move(connection), state_.who.frames);
    frames.set_recorder(state_.recorder, where.to_string());
    dial_result result = co_await open(std::move(frames), where, secret);
    result.is_local = result.is_self && acceptor_.is_local(source, where);
    co_return result;
}

net::task<dial_result> session_opener::open(frame_stream frames, net::endpoint where, std::size_t secret) {
    claim own(*this);
    const handshaker::admission admit = [this, &own](const crdt::replica_id& peer) {
        std::optional<handshake_refused> refusal = state_.sessions.check(peer, handshake::side::dialer);
        return refusal ? refusal : own.take(peer);
    };
    greeting met = co_await handshaker_.greet(frames, handshake::side::dialer, secret, admit);
    if (met.welcomed) {
        met.refusal =
            host_.start(std::move(frames), *met.welcomed, handshake::side::dialer, where.to_string());
    }
    if (met.refusal) {
        state_.check_fenced(*met.refusal);
    }
    if (met.is_mismatch) {
        state_.handler.mismatched(met, where.to_string());
    }
    dial_result result;
    result.is_self = met.is_self;
    if (met.is_proven) {
        result.peer = met.peer;
    }
    if (result.is_self || state_.sessions.find(result.peer) != nullptr) {
        co_return result;
    }
    if (met.refusal) {
        result.refusal = met.refusal->reason();
        result.failure = met.refusal->what();
        result.is_duplicate = met.is_duplicate();
    } else if (met.failure) {
        result.failure = net::message_of(met.failure);
    }
    if (!result.failure.empty() && !result.is_duplicate) {
        ++state_.counters.refused;
    }
    co_return result;
}

} // namespace phoenix::replication
