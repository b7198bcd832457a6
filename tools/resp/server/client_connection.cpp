#include <resp/server/client_connection.hpp>

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/result.hpp>
#include <phoenix/replication/unstable.hpp>

#include <resp/consensus/consensus_commands.hpp>
#include <resp/protocol/scope_guard.hpp>
#include <resp/protocol/timeout.hpp>
#include <resp/server/linger.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <system_error>
#include <tuple>
#include <utility>

#include <poll.h>

namespace resp {

using namespace std::chrono_literals;

namespace {

/// Replies are sent once they reach this size, or once all requests that have arrived are executed.
constexpr std::size_t flush_bytes = 32UL * 1024;

/// Replies go directly to the stream if its queue stays within this size. Otherwise, the replies wait in the backlog.
constexpr std::size_t queued_bytes_max = 128UL * 1024;
static_assert(queued_bytes_max < crdt::large_value_bytes, "only the backlog can send a shared value");

/// Replies are written to the queue in parts of this size. The stream copies such small parts immediately.
/// Writing a larger part might have to wait for a slow client.
constexpr std::size_t copied_at_once = 8UL * 1024;

/// Number of bytes that are read from a client, and sent from its backlog, in one turn of the loop.
constexpr std::size_t bytes_a_turn = 256UL * 1024;

/// A client with a large request counts as stalled unless it sends this much within request_pool::patience().
constexpr std::size_t progress_bytes = 64UL * 1024;

/// A client with at most this much unread output is not disconnected for the sake of memory.
constexpr std::size_t small_output_bytes = 8UL * 1024;

/// Maximum time for which a large request waits for memory to be freed.
constexpr net::nanoseconds memory_wait_max = 50ms;

/// The delay before each -LOADING reply, since many clients retry immediately.
constexpr net::nanoseconds loading_pause = 100ms;
/// Maximum time for which the reply to a write is delayed when the disk cannot keep up.
constexpr net::nanoseconds behind_pause_max = 1s;

/// The pause between two checks of a condition for which there is no event.
constexpr net::nanoseconds poll_interval = 50ms;

/// Maximum total size of the requests that are read ahead during a WAIT.
constexpr std::size_t ahead_bytes_max = 256UL * 1024;

/// Returns the work of a request in the units of time_share. `what` is null for an unknown command.
[[nodiscard]] std::size_t units_of(const command* what, std::span<const std::string_view> request) noexcept {
    return what == nullptr || what->is_quick() ? request.size() : time_share::timed_units;
}

/// Like units_of(), after MULTI. Most requests are then only queued, but even DISCARD takes as long as the block is large.
[[nodiscard]] std::size_t units_in_block(const command* what,
                                         std::span<const std::string_view> request) noexcept {
    return what != nullptr && what->has(command_flag::immediate) ? time_share::timed_units : request.size();
}

[[nodiscard]] const command* command_of(std::span<const std::string_view> request) noexcept {
    return request.empty() ? nullptr : find_command(request[0]);
}

/// Fails, so that its scope cancels the other tasks of a connection.
net::task<> abort_connection(const char* why) {
    throw std::system_error(std::make_error_code(std::errc::connection_aborted), why);
    co_return;
}

/// Awaits acknowledgements, and sets `copies` to the number of those from other nodes.
net::task<bool> count_copies(net::task<replication::result<replication::acknowledgements>> wait,
                             std::size_t& copies) {
    const replication::result<replication::acknowledgements> found = co_await std::move(wait);
    copies = found.value.others;
    co_return found.is_ok();
}

/// Waits until `wanted` other members can be reached, and sets `reachable` to their number.
net::task<bool> count_reachable(const replication::node& node, std::size_t wanted, net::nanoseconds timeout,
                                std::size_t& reachable) {
    net::loop& here = co_await net::this_loop();
    const net::monotonic_time due = net::later(here.now(), timeout);
    for (;;) {
        reachable = 0;
        for (const replication::member_lag& each : node.admin().lag().members) {
            reachable += each.reached != replication::member_route::unreachable ? 1 : 0;
        }
        if (reachable >= wanted || here.now() >= due) {
            co_return reachable >= wanted;
        }
        co_await net::sleep_until(std::min(due, net::later(here.now(), poll_interval)));
    }
}

net::task<bool> is_reached_within(replication::node& node, const replication::causal_token& token,
                                  net::nanoseconds timeout) {
    const replication::result<> reached = co_await node.reach(token, timeout);
    co_return reached.is_ok();
}

} // namespace

client_connection::client_connection(server_state& all, net::loop& here, net::any_stream& peer,
                                     const net::endpoint& address, std::uint64_t generation)
    : reply_backlog(all.backlogs, all.options.backlog_bytes_max), all_(all), loop_(here), peer_(peer),
      requests_(all.options.requests, &replication::unstable::buffers(all.node)),
      reply_(2, all.options.backlog_bytes_max) {
    reply_.share_large_values();
    state_.large = &requests_.large();
    // The client of a Unix socket has no address. Redis shows the path of the socket instead.
    state_.address = address.is_unix() ? std::string(peer.socket().local_endpoint().unix_name()) + ":0"
                                       : address.to_string();
    state_.login.source = client_source(address);
    state_.login.disconnect = [this] {
        abort("another client has sent CLIENT KILL");
    };
    state_.on_message = std::bind_front(&client_connection::message_arrived, this);
    seat_.emplace(all.entrance.unauthenticated(), state_.login.source, here.now(), [this, address] {
        all_.entrance.report_eviction("login", address, loop_);
        revoke("it has not logged in");
    });
    if (peer.tls() != nullptr) {
        certificate_.emplace(*all.certificates, *peer.tls(), generation,
                             [this, address](const std::system_error& why) {
                                 all_.entrance.report_tls_failure(why, address, loop_);
                                 revoke("its certificate is no longer valid");
                             });
    }
    all_.run.add(state_);
    apply_login();
}

client_connection::~client_connection() {
    all_.message_bytes -= message_bytes_;
    all_.run.remove(state_);
    if (!is_in_pool()) {
        peer_.reset();
    }
}

net::task<> client_connection::talk(net::scope& senders) {
    senders_ = &senders;
    const scope_guard at_end([this] { senders_ = nullptr; });
    net::turn_budget budget(loop_, bytes_a_turn);
    for (;;) {
        std::span<const std::byte> data;
        is_idle_ = true;
        if (message_bytes_ > 0) [[unlikely]] {
            start_forwarding();
        }
        bool has_stalled = false;
        if (request_bytes() > all_.memory().small_request()) [[unlikely]] {
            const std::optional<std::span<const std::byte>> part = co_await read_large();
            has_stalled = !part;
            data = part.value_or(data);
        } else if (met_loading_ && !state_.has_subscriptions()) [[unlikely]] {
            data = co_await read_refused();
        } else {
            data = co_await peer_.read_some();
        }
        is_idle_ = false;
        if (is_forwarding_) [[unlikely]] {
            co_await has_forwarded_.wait();
        }
        if (has_stalled) [[unlikely]] {
            constexpr std::string_view why = "a large request or block has stalled, and its memory is needed";
            warn("stalled_request", fmt::format("disconnecting client {}: {}", state_.address, why));
            reply_.error(fmt::format("ERR closing the connection: {}", why));
            break;
        }
        if (data.empty()) {
            state_.presence.clear();
            state_.subscriptions = nullptr;
            free_request();
            // The client may have closed only its sending side, and may still be waiting for replies.
            co_await senders.join();
            if (peer_.tls() != nullptr && is_in_pool()) {
                co_await send_close_notify(peer_);
            }
            co_return;
        }
        if (requests_.held_bytes() >= long_request_bytes) [[unlikely]] {
            co_await wait_for_share(data.size());
        }
        feed(data);
        const bool goes_on = co_await execute();
        if (!goes_on) {
            break;
        }
        if (budget.spend(data.size())) [[unlikely]] {
            co_await net::next_turn();
        }
    }
    free_request();
    state_.presence.clear();
    state_.subscriptions = nullptr;
    if (state_.needs_commit && all_.options.commits_writes) {
        co_await commit();
    }
    co_await close();
}

void client_connection::feed(std::span<const std::byte> data) {
    all_.run.traffic().received_bytes += data.size();
    state_.heard = all_.run.peers().uptime();
    time_.spend_bytes(data.size());
    if (bytes_to_skip_ > 0) [[unlikely]] {
        const std::size_t skipped = std::min(bytes_to_skip_, data.size());
        bytes_to_skip_ -= skipped;
        data = data.subspan(skipped);
    }
    requests_.feed({reinterpret_cast<const char*>(data.data()), data.size()});
}

net::task<std::span<const std::byte>> client_connection::read_refused() {
    const net::nanoseconds silence_max = all_.options.refused_silence_max;
    if (silence_max == 0ns) {
        co_return co_await peer_.read_some();
    }
    const auto data = co_await try_within(peer_.read_some(), silence_max);
    co_return data.value_or(std::span<const std::byte>());
}

net::task<> client_connection::wait_for_share(std::size_t bytes) {
    const auto first_in_line = co_await all_.long_request_line.acquire();
    while (all_.long_requests.spend(0)) {
        co_await net::next_turn();
    }
    static_cast<void>(all_.long_requests.spend(bytes));
}

net::task<bool> client_connection::execute() {
    while (all_.run.is_loading() && loop_.now() < all_.opening_until) [[unlikely]] {
        co_await net::sleep_for(loading_pause);
    }
    for (bool has_executed = false;; has_executed = true) {
        if (state_.login.has_changed && !apply_login()) [[unlikely]] {
            co_return false;
        }
        const request_parser::outcome next = requests_.next();
        if (owes_placed_replies() &&
            (next != request_parser::outcome::request || !placed_->can_overlap(requests_.arguments()))) {
            const bool goes_on = co_await write_owed();
            if (!goes_on) {
                co_return false;
            }
        }
        if (room_.bytes() > 0 && has_executed) [[unlikely]] {
            release_room();
        }
        if (next == request_parser::outcome::more) {
            if (is_discarding_ || requests_.oversized_bytes() > 0) [[unlikely]] {
                is_discarding_ = true;
                oversized_bytes_ = std::max(oversized_bytes_, requests_.oversized_bytes());
                bytes_to_skip_ += requests_.discard();
            }
            met_loading_ = all_.run.is_loading();
            if (met_loading_) [[unlikely]] {
                co_await net::sleep_for(loading_pause);
            }
            co_return co_await flush();
        }
        if (next == request_parser::outcome::error) {
            reply_.error("ERR " + requests_.error());
            co_return false;
        }
        if (is_ahead()) [[unlikely]] {
            co_await wait_for_reader();
        }
        if (room_.bytes() > 0 || is_discarding_) [[unlikely]] {
            const bool is_admitted = co_await admit_large();
            if (!is_admitted) {
                continue;
            }
        }
        const std::span<const std::string_view> request = requests_.arguments();
        const command* const what = executor::look_up(state_, request);
        const std::size_t units = units_of(what, request);
        if (time_.is_contended() && time_.must_wait(units)) [[unlikely]] {
            co_await time_.wait();
        }
        if (message_bytes_ > 0) [[unlikely]] {
            take_messages();
        }
        all_.run.prefetch(requests_.fresh());
        const std::size_t spent = state_.block == nullptr ? units : units_in_block(what, request);
        const outcome done = all_.run.execute(state_, what, request, next_reply());
        if (done.what == outcome::kind::place) {
            placed()->accept(request, next_reply());
        } else if (done.what != outcome::kind::done) {
            const bool goes_on = co_await finish_request(done);
            if (!goes_on) {
                co_return false;
            }
        }
        const bool has_waited = done.what != outcome::kind::done && done.what != outcome::kind::place;
        time_.spend(has_waited ? time_share::timed_units : spent);
        if (reply_.size() >= flush_bytes) {
            const bool has_room = co_await flush();
            if (!has_room) {
                co_return false;
            }
        }
    }
}

net::task<bool> client_connection::finish_request(outcome done) {
    while (done.what == outcome::kind::pause) {
        co_await time_.pause();
        done = all_.run.resume(state_, reply_);
    }
    switch (done.what) {
    case outcome::kind::done:
        co_return true;
    case outcome::kind::close:
        co_return false;
    case outcome::kind::foreign:
        warn("http", "disconnecting client " + state_.address +
                         ": it speaks HTTP, so a web page may be trying to write to this peer");
        reply_.clear();
        co_return false;
    default:
        co_return co_await answer(done);
    }
}

bool client_connection::apply_login() {
    client_login& login = state_.login;
    login.has_changed = false;
    requests_.set_anonymous(!login.is_authenticated);
    if (login.is_authenticated) {
        seat_.reset();
    }
    return !login.is_revoked;
}

net::task<bool> client_connection::answer(const outcome& asked) {
    const bool has_room = co_await flush();
    if (!has_room) {
        co_return false;
    }
    switch (asked.what) {
    case outcome::kind::agree:
        co_await agree();
        co_return true;
    case outcome::kind::login:
        co_await net::sleep_for(login_throttle::delay);
        answer_login(all_.run, state_, requests_.arguments(), reply_);
        co_return true;
    case outcome::kind::sync:
        co_await watching_presence(answer_sync(asked.peer));
        co_return true;
    case outcome::kind::reach:
        co_return co_await reach(asked.at_most);
    default:
        co_return co_await wait_for_copies(asked);
    }
}

std::size_t client_connection::request_bytes() const noexcept {
    // Requests before a login do not count, since they could otherwise make other clients wait.
    if (!state_.login.is_authenticated) {
        return 0;
    }
    const std::size_t held = requests_.held_bytes();
    const std::size_t queued = state_.block != nullptr ? state_.block->held_bytes() : 0;
    return queued + (held > 0 ? held + requests_.missing_bytes() : 0);
}

net::task<std::optional<std::span<const std::byte>>> client_connection::read_large() {
    if (room_.bytes() == 0) {
        receiving_time_ = 0ns;
        received_bytes_ = 0;
    }
    if (const std::size_t needed = request_bytes(); !room_.try_resize(needed)) {
        co_await watching_presence(room_.resize(needed));
    }
    // Only the bytes that have arrived count, since memory may be freed before the others do.
    if (const memory_bounds memory = all_.memory();
        memory.is_limited() && requests_.held_bytes() > memory.assured_request()) {
        const bool has_memory = co_await wait_for_memory(0, memory.with_buffers());
        if (!has_memory) {
            is_discarding_ = true;
            bytes_to_skip_ = requests_.discard();
            fail_block();
            room_.release();
            co_return co_await peer_.read_some();
        }
    }
    for (;;) {
        const net::monotonic_time began = loop_.now();
        const auto data = co_await try_within(peer_.read_some(), poll_interval);
        // A longer time means that this peer was busy or paused, which is not the client's fault.
        receiving_time_ += std::min(loop_.now() - began, poll_interval);
        received_bytes_ += data ? data->size() : 0;
        if (received_bytes_ >= progress_bytes) {
            receiving_time_ = 0ns;
            received_bytes_ = 0;
        }
        // The bytes that have just arrived may complete the request, so a single late part is no stall.
        const net::nanoseconds patience = (data ? 2 : 1) * all_.requests.patience();
        if (receiving_time_ >= patience && all_.needs_request_memory()) {
            all_.requests.count_stall();
            co_return std::nullopt;
        }
        if (data) {
            co_return data;
        }
    }
}

net::task<bool> client_connection::wait_for_memory(std::size_t added, std::size_t bound) {
    cluster& peers = all_.run.peers();
    const net::monotonic_time due = net::later(loop_.now(), memory_wait_max);
    while (peers.used_memory() + added > bound) {
        all_.run.keys().note_growth();
        // The buffers of earlier requests count until they are released.
        if (replication::unstable::buffers(all_.node).release_some()) {
            co_await net::next_turn();
        } else if (loop_.now() < due) {
            co_await net::sleep_for(memory_poll_interval);
        } else {
            co_return false;
        }
    }
    co_return true;
}

net::task<bool> client_connection::admit_large() {
    bool has_memory = !std::exchange(is_discarding_, false);
    if (const std::size_t copied = has_memory ? bytes_to_copy() : 0; copied > 0) {
        has_memory = co_await wait_for_memory(copied, all_.memory().with_copies());
    }
    if (!has_memory) {
        const std::size_t oversized = std::exchange(oversized_bytes_, 0);
        const std::string error =
            oversized > 0
                ? fmt::format("ERR value too large: expected at most {} bytes (a third of 'maxmemory', "
                              "within 16 to 64 MiB), found {}",
                              requests_.limits().value_bytes_max, oversized)
                : "OOM command not allowed: this request is too large for the memory "
                  "that is left below 'maxmemory'.";
        next_reply().error(error);
        fail_block();
    }
    co_return has_memory;
}

std::size_t client_connection::bytes_to_copy() const {
    const std::span<const std::string_view> request = requests_.arguments();
    const command* const what = command_of(request);
    const transaction* const block = state_.block.get();
    if (!all_.memory().is_limited() || what == nullptr || what->has(command_flag::immediate)) {
        return 0;
    }
    std::size_t own = 0;
    for (const std::string_view each : request) {
        own += each.size();
    }
    // A block that only reads or deletes must stay possible when the memory is full.
    const bool adds_to_block = block != nullptr && what->has(command_flag::deny_oom);
    const std::size_t all = own + (adds_to_block ? block->held_bytes() : 0);
    if (all <= all_.memory().assured_request()) {
        return 0;
    }
    const auto first = static_cast<std::size_t>(what->first_key);
    const bool has_key = first != 0 && first < request.size();
    // An ordinary value shares the buffer of its argument, unless it comes from a block. A request that travels is
    // built, encoded, decoded and stored. Others, such as PUBLISH, end in a reply and in a backlog.
    const std::size_t copies = !has_key                                                           ? 2
                               : all_.run.options().kind_of(request[first]) != key_kind::ordinary ? 4
                               : block != nullptr                                                 ? 1
                                                                                                  : 0;
    return copies * all + (block != nullptr ? own : 0);
}

void client_connection::release_room() {
    if (state_.block != nullptr && state_.block->has_failed()) {
        fail_block();
    }
    // The next request may be a long WAIT. If it is large instead, it must not overtake those that wait.
    if (state_.block == nullptr || state_.block->held_bytes() <= all_.memory().small_request()) {
        room_.release();
    }
}

void client_connection::free_request() {
    // An assignment would keep the parser's buffer.
    std::ignore = std::exchange(requests_, request_parser(all_.options.requests));
    state_.block = nullptr;
    room_.release();
}

void client_connection::fail_block() {
    if (state_.block != nullptr) {
        state_.block = std::make_unique<transaction>(0);
        state_.block->fail();
    }
}

placed_connection* client_connection::placed() {
    if (placed_ == nullptr && all_.placed != nullptr) {
        placed_ = std::make_unique<placed_connection>(*all_.placed, all_.run, state_);
    }
    return placed_.get();
}

net::task<> client_connection::agree() {
    if (all_.consensus == nullptr) {
        reply_.error("ERR this server has no consensus keys");
    } else if (state_.last->has(command_flag::admin)) {
        co_await watching_presence(all_.consensus->answer(requests_.arguments(), reply_));
    } else {
        const call request{requests_.arguments(), reply_, all_.run, state_};
        co_await watching_presence(answer_consensus(all_.consensus->keys(), request));
    }
}

net::task<bool> client_connection::write_owed() {
    for (bool is_first = true; placed_->owes_replies(); is_first = false) {
        if (reply_.size() >= (is_first ? 1 : std::min(flush_bytes, all_.options.backlog_bytes_max / 16))) {
            const bool has_room = co_await flush();
            if (!has_room) {
                co_return false;
            }
        }
        if (is_ahead()) {
            co_await wait_for_reader();
        }
        co_await watching_presence(placed_->reply_next(reply_));
    }
    co_return !state_.login.is_revoked;
}

net::task<> client_connection::answer_sync(node_id peer) {
    const replication::result<replication::transfer_status> result =
        co_await all_.node.admin().request_full_sync(peer);
    if (result) {
        reply_.integer(static_cast<std::int64_t>(result.value.objects));
    } else {
        reply_.error("ERR " + result.reason);
    }
}

net::task<bool> client_connection::has_left() {
    while (requests_.held_bytes() < ahead_bytes_max) {
        const auto data = co_await peer_.read_some();
        if (data.empty()) {
            co_return true;
        }
        feed(data);
        requests_.hold();
    }
    co_return false;
}

bool client_connection::has_hung_up() const {
    pollfd socket{.fd = peer_.socket().native_descriptor(), .events = POLLRDHUP, .revents = 0};
    return socket.fd < 0 || ::poll(&socket, 1, 0) != 0;
}

net::task<> client_connection::watching_presence(net::task<> work) {
    if (state_.presence.empty()) {
        return work;
    }
    return run_beside_watch(std::move(work));
}

net::task<> client_connection::run_beside_watch(net::task<> work) {
    co_await net::when_any(std::move(work), watch_presence());
}

net::task<> client_connection::watch_presence() {
    for (;;) {
        co_await net::sleep_for(poll_interval);
        if (has_hung_up()) {
            state_.presence.clear();
        }
    }
}

net::task<bool> client_connection::wait_for_copies(const outcome& asked) {
    replication::node& node = all_.node;
    const bool is_durable = asked.what == outcome::kind::wait_durable;
    const replication::consistency_level joined = replication::consistency_level::others(asked.nodes);
    const replication::consistency_level wanted = is_durable ? joined.durable() : joined;
    // Every member has all writes of a client that has made none. As in Redis, the peers that are gone do not count.
    const bool counts_peers = asked.mark.origin.node == 0 && !is_durable;
    std::size_t copies = 0;
    const timed_wait wait = [&](net::nanoseconds timeout) {
        if (counts_peers) {
            return count_reachable(node, asked.nodes, timeout, copies);
        }
        return count_copies(
            state_.needs_barrier
                ? node.write_barrier(replication::call_options(wanted, timeout))
                : node.until_acknowledged(asked.mark, replication::call_options(wanted, timeout)),
            copies);
    };
    const net::monotonic_time due = net::later(loop_.now(), asked.at_most);
    // This first attempt also asks the peers to sync their disks, which then work at the same time as this peer's.
    const bool is_met = co_await wait(0ns);
    std::int64_t here = 0;
    if (is_durable && node.status(replication::status_scope::brief).durability) {
        const net::nanoseconds timeout = asked.needs_local ? asked.at_most : net::nanoseconds(0);
        here = co_await commit_within(timeout);
    }
    std::size_t copies_max = std::numeric_limits<std::size_t>::max();
    if (state_.last_raft_write != raft::log_index()) {
        const timed_wait wait_for_group = [&](net::nanoseconds timeout) {
            return all_.consensus->copies().wait(state_.last_raft_write, asked, timeout, copies_max);
        };
        const bool is_there = co_await wait_idly(wait_for_group, due);
        if (!is_there) {
            co_return false;
        }
    }
    if (placed_ != nullptr && placed_->has_written()) {
        // The first replica takes the place of this peer, so that WAIT 1 means two copies at every peer.
        const std::size_t needed = asked.nodes > 0 || asked.needs_local ? asked.nodes + 1 : 0;
        std::size_t replicas = 0;
        const timed_wait wait_for_replicas = [&](net::nanoseconds timeout) {
            return placed_->wait(needed, is_durable, timeout, replicas);
        };
        const bool is_there = co_await wait_idly(wait_for_replicas, due);
        if (!is_there) {
            co_return false;
        }
        here = replicas > 0 ? here : 0;
        copies_max = std::min(copies_max, std::max<std::size_t>(replicas, 1) - 1);
    }
    if (!is_met) {
        const bool is_there = co_await wait_idly(wait, due);
        if (!is_there) {
            co_return false;
        }
    }
    if (is_durable) {
        reply_.array(2);
        reply_.integer(here);
    }
    if (!counts_peers && !state_.needs_barrier) {
        copies = node.admin()
                     .acknowledged(asked.mark, wanted)
                     .value.others; // more may have arrived during the commit
    }
    reply_.integer(static_cast<std::int64_t>(std::min(copies, copies_max)));
    co_return true;
}

net::task<bool> client_connection::reach(net::nanoseconds at_most) {
    const replication::causal_token token = std::exchange(state_.awaited, {});
    const timed_wait wait = [&](net::nanoseconds timeout) {
        return is_reached_within(all_.node, token, timeout);
    };
    try {
        if (!all_.node.has_reached(token)) {
            const bool is_there = co_await wait_while_connected(wait, net::later(loop_.now(), at_most));
            if (!is_there) {
                co_return false;
            }
            // After a timeout, this throws an error that names the missing writes.
            co_await replication::or_throw(all_.node.reach(token, 0ns));
        }
        reply_.ok();
    } catch (const std::system_error& e) {
        if (e.code() != net::errc::timed_out && e.code() != replication::errc::invalid_token) {
            throw;
        }
        reply_.error((e.code() == net::errc::timed_out ? "TIMEOUT " : "ERR ") + std::string(e.what()));
    }
    co_return true;
}

net::task<bool> client_connection::wait_while_connected(const timed_wait& wait, net::monotonic_time due) {
    requests_.hold();
    ++all_.run.traffic().blocked_clients;
    const scope_guard at_end([this] { --all_.run.traffic().blocked_clients; });
    const auto first = co_await net::when_any(wait(due - loop_.now()), has_left());
    if (first.index() == 0) {
        co_return true;
    }
    if (std::get<1>(first)) {
        co_return false;
    }
    // The read-ahead limit is reached, so only polling the socket can show whether the client has left.
    for (bool is_met = false; !is_met && loop_.now() < due;) {
        if (has_hung_up()) {
            co_return false;
        }
        is_met = co_await wait(std::min<net::nanoseconds>(due - loop_.now(), 1s));
    }
    co_return true;
}

net::task<bool> client_connection::wait_idly(const timed_wait& wait, net::monotonic_time due) {
    is_idle_ = true;
    if (message_bytes_ > 0) {
        start_forwarding();
    }
    const bool is_there = co_await wait_while_connected(wait, due);
    is_idle_ = false;
    if (is_forwarding_) {
        co_await has_forwarded_.wait();
    }
    co_return is_there;
}

net::task<std::int64_t> client_connection::commit_within(net::nanoseconds at_most) {
    try {
        co_await net::with_deadline(watching_presence(replication::or_throw(all_.node.until_durable())),
                                    at_most);
        co_return 1;
    } catch (const std::system_error& e) {
        if (e.code() != net::errc::timed_out && e.code() != replication::errc::not_durable) {
            throw;
        }
    }
    co_return 0;
}

net::task<bool> client_connection::commit() {
    state_.needs_commit = false;
    std::string failure;
    try {
        co_await watching_presence(replication::or_throw(all_.node.until_durable()));
    } catch (const std::system_error& e) {
        if (e.code() != replication::errc::not_durable) {
            throw;
        }
        failure = e.what();
    }
    if (failure.empty()) {
        co_return true;
    }
    reply_.clear();
    reply_.error("ERR closing the connection: it is unknown whether its last writes are on disk: " + failure);
    co_return false;
}

void client_connection::message_arrived() {
    const std::size_t waiting = state_.subscriptions->messages.size();
    all_.message_bytes += waiting - std::exchange(message_bytes_, waiting);
    if (is_in_pool() && output_bytes() > small_output_bytes) {
        shed_output(all_);
    }
    if (!is_in_pool()) [[unlikely]] {
        state_.subscriptions = nullptr;
        take_messages();
        return;
    }
    const std::size_t unread = waiting + bytes();
    // The clients that are further behind go first.
    while (all_.has_too_much_unread() && all_.backlogs.largest().bytes() > unread) {
        static_cast<client_connection&>(all_.backlogs.largest()).drop_as_largest();
    }
    const bool is_pool_full = all_.has_too_much_unread();
    if (unread > all_.options.subscriber_backlog_bytes_max || (is_pool_full && unread > flush_bytes))
        [[unlikely]] {
        warn("too_many_messages",
             fmt::format("disconnecting client {}: {} bytes of messages are unread (--{}-backlog-bytes)",
                         state_.address, unread, is_pool_full ? "total" : "subscriber"));
        state_.subscriptions = nullptr;
        take_messages();
        leave_pool();
        revoke("too many unread messages");
    } else if (is_idle_) {
        start_forwarding();
    }
}

void client_connection::shed_output(server_state& all) {
    const memory_bounds memory = all.memory();
    if (!memory.is_limited()) {
        return;
    }
    // The queue of a stream is freed only later, so the used memory is measured once.
    std::size_t used = all.run.peers().used_memory() + all.backlogs.mapped_bytes();
    while (used > memory.with_buffers()) {
        std::size_t total = 0;
        client_connection* largest = nullptr;
        for (reply_backlog* const backlog : all.backlogs.backlogs()) {
            if (auto& each = static_cast<client_connection&>(*backlog); each.is_unchecked()) {
                total += each.output_bytes();
                largest =
                    largest == nullptr || each.output_bytes() > largest->output_bytes() ? &each : largest;
            }
        }
        if (total <= memory.assured_output() || largest->output_bytes() <= small_output_bytes) {
            return;
        }
        const std::size_t unread = largest->output_bytes();
        used -= std::min(used, unread);
        largest->drop("no_memory_for_output",
                      fmt::format("it leaves {} bytes unread, and memory is short (--memory-max)", unread));
    }
}

void client_connection::take_messages() {
    all_.message_bytes -= std::exchange(message_bytes_, 0);
    if (state_.subscriptions != nullptr) {
        reply_.take_messages(state_.subscriptions->messages);
    }
}

void client_connection::start_forwarding() {
    if (!is_forwarding_ && senders_ != nullptr) {
        senders_->spawn(forward_messages());
        is_forwarding_ = true;
        has_forwarded_.reset();
    }
}

net::task<> client_connection::forward_messages() {
    while (message_bytes_ > 0 && is_idle_) {
        take_messages();
        const bool has_room = co_await flush();
        if (!has_room) {
            co_await abort_connection("too many unread messages");
        }
    }
    // Each subscriber would otherwise keep two buffers of the size of its largest message, which no backlog counts.
    if (all_.memory().is_limited() && all_.run.peers().used_memory() > all_.memory().limit) {
        reply_.shrink_to_fit();
    }
    is_forwarding_ = false;
    has_forwarded_.set();
}

net::task<bool> client_connection::flush() {
    if (reply_.size() == 0) {
        co_return true;
    }
    if (state_.needs_commit && all_.options.commits_writes) {
        const bool is_durable = co_await commit();
        if (!is_durable) {
            co_return false;
        }
    } else if (state_.needs_commit && all_.node.admin().is_disk_behind()) [[unlikely]] {
        state_.needs_commit = false;
        co_await commit_within(behind_pause_max);
    }
    if (std::exchange(state_.has_unanswered_write, false) && all_.node.admin().is_throttled()) [[unlikely]] {
        co_await watching_presence(all_.node.throttle());
    }
    if (state_.subscriptions != nullptr && std::exchange(state_.subscriptions->is_unconfirmed, false))
        [[unlikely]] {
        co_await all_.node.channels().until_subscribed();
    }
    if (!is_in_pool()) [[unlikely]] {
        co_return false; // earlier output was dropped
    }
    time_.spend_bytes(reply_.size());
    if (empty() && peer_.queued_bytes() + reply_.size() <= queued_bytes_max) {
        for (std::string_view rest = reply_.bytes(); !rest.empty();) {
            const std::string_view part = rest.substr(0, copied_at_once);
            co_await peer_.write(part);
            all_.run.traffic().sent_bytes += part.size();
            rest.remove_prefix(part.size());
        }
        reply_.clear();
        co_return true;
    }
    co_return let_replies_wait();
}

bool client_connection::let_replies_wait() {
    // Otherwise, an anonymous client could fill the memory with error replies, and get other clients disconnected.
    if (seat_) {
        warn("anonymous_replies", "disconnecting client " + state_.address +
                                      ": it has not authenticated, and leaves its replies unread");
        reply_.clear();
        reply_.error("NOAUTH Authentication required.");
        return false;
    }
    push(reply_.bytes(), reply_.insertions());
    reply_.clear();
    start_sending();
    if (all_.has_large_backlogs()) {
        all_.has_backlogs.set();
        shed_output(all_);
    }
    backlog_pool& all = all_.backlogs;
    while (is_in_pool() && all.is_full() && &all.largest() != this) {
        static_cast<client_connection&>(all.largest()).drop_as_largest();
    }
    if (is_in_pool() && all.is_full_without(*this)) {
        // Another client is being given time to read its replies and the reason, so there is no room for this one.
        drop_as_largest();
    }
    if (!is_in_pool()) {
        return false;
    }
    if (is_full() || all.is_full()) {
        const std::string why = fmt::format("{} bytes of replies are unread", bytes());
        warn("too_many_replies", fmt::format("disconnecting client {}: {}", state_.address, why));
        reply_.error("ERR closing the connection: " + why);
        return false;
    }
    return true;
}

net::task<> client_connection::wait_for_reader() {
    net::event_timer timeout(loop_, has_sent_);
    const net::nanoseconds pause_max = all_.options.reading_pause_max;
    while (is_ahead() && loop_.now() < sent_at_ + pause_max) {
        has_sent_.reset();
        timeout.set(sent_at_ + pause_max);
        co_await has_sent_.wait();
    }
}

void client_connection::warn(std::string_view key, const std::string& text) const {
    loop_.log(net::log_level::warning, "resp.server", key, text, {{"address", state_.address}});
}

void client_connection::drop(std::string_view key, const std::string& why) {
    warn(key, fmt::format("disconnecting client {}: {}", state_.address, why));
    all_.message_bytes -= std::exchange(message_bytes_, 0);
    if (state_.subscriptions != nullptr) {
        state_.subscriptions->messages.clear();
    }
    leave_pool();
    abort("too many unread replies");
}

void client_connection::drop_as_largest() {
    drop("too_many_replies_together",
         fmt::format("all clients together have {} bytes of unread replies, and this client has the most: {}",
                     all_.backlogs.bytes(), bytes()));
}

void client_connection::abort(const char* why) {
    if (senders_ != nullptr) {
        senders_->spawn(abort_connection(why));
    }
}

void client_connection::revoke(const char* why) {
    state_.login.is_revoked = state_.login.has_changed = true;
    abort(why);
}

void client_connection::start_sending() {
    if (!is_sending_) {
        senders_->spawn(send_backlog());
        is_sending_ = true;
        sent_at_ = loop_.now();
    }
}

net::task<> client_connection::send_backlog() {
    net::turn_budget budget(loop_, bytes_a_turn);
    while (!empty() && is_in_pool()) {
        const std::string_view part = front();
        co_await peer_.write(part);
        sent_bytes_ += part.size();
        all_.run.traffic().sent_bytes += part.size();
        sent_at_ = loop_.now();
        pop(part.size());
        has_sent_.set();
        if (peer_.queued_bytes() > queued_bytes_max) {
            // The stream would copy small parts up to a much higher limit, where the pool cannot count them.
            co_await peer_.flush();
        }
        if (budget.spend(part.size())) {
            co_await net::next_turn();
        }
    }
    if (is_closing_ && is_in_pool()) {
        co_await peer_.shutdown_send();
    }
    is_sending_ = false;
}

net::task<> client_connection::close() {
    push(reply_.bytes(), reply_.insertions());
    reply_.clear();
    is_closing_ = true;
    start_sending();
    const bool has_ended = co_await discard_input(peer_, sent_bytes_);
    if (has_ended) {
        co_await senders_->join();
    }
}

} // namespace resp
