#include "sim/sim_driver.hpp"

#include <phoenix/net/error.hpp>
#include <phoenix/net/socket_options.hpp>

#include "kernel/address.hpp"
#include "kernel/look_up.hpp"
#include "kernel/socket.hpp"
#include "sim/udp_end.hpp"

#include <algorithm>
#include <cerrno>
#include <string>
#include <utility>

#include <netdb.h>
#include <strings.h>

namespace phoenix::net::sim {

namespace {

using net::detail::bits_of;
using net::detail::is_any;
using net::detail::is_loopback;
using net::detail::mapped;
using net::detail::unmapped;

/// Shortest delay of timers and wakeups. Without this delay, a loop that never waits would freeze simulated time.
constexpr nanoseconds turn_time = std::chrono::microseconds(1);
/// Longest delay of an operation that could complete immediately.
constexpr std::uint64_t late_ns_max = 20'000;
/// The longest such delay during a slow-reader fault.
constexpr std::uint64_t very_late_ns_max = 5'000'000;
/// Wall time at which the monotonic clock would be 0: 2020-09-13T12:26:40Z. The world begins one hour later.
constexpr wall_time first_wall_time{std::chrono::seconds(1'600'000'000)};
/// Limit on the turns of a loop after its process has ended.
constexpr std::uint32_t last_turns_max = 2'000;
/// Maximum size of one read during a slow-reader fault.
constexpr std::size_t slow_bytes = 64;

} // namespace

class sim_driver::stream_handle final : public sim_handle {
public:
    explicit stream_handle(std::shared_ptr<connection_end> end) noexcept
        : sim_handle(kind::stream), end(std::move(end)) {}

    const std::shared_ptr<connection_end> end;
};

class sim_driver::listener_handle final : public sim_handle {
public:
    listener_handle(const endpoint& local, const listener_options& options) noexcept
        : sim_handle(kind::listener), door(local, options) {}

    listening door;
};

class sim_driver::udp_handle final : public sim_handle {
public:
    udp_handle(sim_driver& owner, const endpoint& local, const udp_options& options)
        : sim_handle(kind::udp), end(owner, local, options) {}

    udp_end end;
};

sim_driver::sim_driver(world_core& around, node_number number)
    : around_(around), number_(number), machine_(around.at_machine(number)), random_(around.random().next()),
      files_(*this, around, number), self_(std::make_shared<sim_driver*>(this)) {
    machine_.process = this;
}

sim_driver::~sim_driver() {
    *self_ = nullptr;
    machine_.process = nullptr;
}

void sim_driver::bind(loop& owner) {
    loop_ = &owner;
    workers_.emplace(*this, owner.options().offload_threads);
}

const driver_capabilities& sim_driver::capabilities() const noexcept {
    static constexpr driver_capabilities all{.name = "sim", .hosted = true};
    return all;
}

endpoint sim_driver::address_of(node_number number, std::uint16_t port) noexcept {
    return endpoint::ipv4({10, static_cast<std::uint8_t>(number >> 16),
                           static_cast<std::uint8_t>(number >> 8), static_cast<std::uint8_t>(number)},
                          port);
}

wall_time sim_driver::wall_now() noexcept {
    return first_wall_time + around_.now().time_since_epoch() + machine_.clock_offset;
}

bool sim_driver::buggify(std::string_view site) {
    const bool does = around_.buggify(site);
    if (does) {
        around_.tell({.what = happening::buggified, .node = number_, .text = site});
    }
    return does;
}

void sim_driver::random_bytes(std::span<std::byte> out) {
    for (std::byte& each : out) {
        each = static_cast<std::byte>(random_.next() >> 56);
    }
}

void sim_driver::end_process() {
    has_ended_ = true;
    files_.end_process();
    workers_->end_process();
}

// --- Time and turns.

void sim_driver::run() {
    loop_->poll();
    if (when_at_rest_ && loop_->is_at_rest()) {
        std::exchange(when_at_rest_, nullptr)();
    }
}

void sim_driver::wake() noexcept {
    if (wake_is_due_) {
        return;
    }
    wake_is_due_ = true;
    around_.at(around_.now() + turn_time, [self = self_] {
        if (sim_driver* const here = *self) {
            here->wake_is_due_ = false;
            here->around_.touch(here->number_);
        }
    });
}

monotonic_time sim_driver::when(monotonic_time own) noexcept {
    if (own == no_deadline) {
        return no_deadline;
    }
    const monotonic_time next = around_.now() + turn_time;
    return own <= now() ? next : std::max(machine_.worlds_time(own), next);
}

void sim_driver::arm(monotonic_time deadline) {
    if (deadline == no_deadline) {
        armed_ = no_deadline;
        ++arms_;
        return;
    }
    if (deadline >= armed_) {
        return;
    }
    armed_ = deadline;
    around_.at(when(deadline), [self = self_, arm = ++arms_] {
        if (sim_driver* const here = *self; here != nullptr && here->arms_ == arm) {
            here->armed_ = no_deadline;
            here->around_.touch(here->number_);
        }
    });
}

void sim_driver::turn(monotonic_time deadline) {
    if (has_ended_) {
        // No further events arrive for this process.
        ++last_turns_;
        PHOENIX_ASSERT(
            last_turns_ < last_turns_max,
            "a killed simulated process does not end: does its program continue after errc::canceled?",
            number_, last_turns_);
        return;
    }
    const bool any = around_.step_until(when(deadline));
    PHOENIX_ASSERT(any || deadline != no_deadline, "a simulated loop waits, but no event is left to wake it",
                   number_);
}

// --- Sockets.

bool sim_driver::is_here(const endpoint& address) const noexcept {
    return is_any(address) || is_loopback(address) || address == address_of(number_, address.port());
}

node_number sim_driver::node_of(const endpoint& address) const noexcept {
    const endpoint own = unmapped(address);
    if (is_here(own)) {
        return number_;
    }
    const bool is_machine =
        own.family() == address_family::v4 && bits_of(own) >> 24 == 10 && !is_broadcast(own);
    return is_machine ? bits_of(own) & 0xff'ffff : 0;
}

endpoint sim_driver::source_for(const endpoint& remote, std::uint16_t port) const noexcept {
    if (!is_any(remote) && !is_loopback(remote)) {
        return address_of(number_, port);
    }
    return remote.family() == address_family::v6 ? endpoint::loopback_v6(port) : endpoint::loopback_v4(port);
}

handle& sim_driver::attach(owned_fd) {
    throw_error(errc::not_supported, "adopt a descriptor: simulated nodes have none");
}

handle& sim_driver::open_stream(const endpoint& peer, const stream_options& options) {
    if (!peer.is_ip()) {
        throw_error(errc::not_supported,
                    "open a stream to " + peer.to_string() + ": simulated nodes support only TCP");
    }
    const endpoint source = options.source.value_or(endpoint::any_v4(0));
    if (!is_here(source)) {
        throw_error(make_error(EADDRNOTAVAIL), "bind " + source.to_string());
    }
    const std::uint16_t port =
        source.port() != 0 ? source.port() : around_.tcp_ports().next_outgoing(number_);
    const endpoint plain = unmapped(peer);
    // Connecting to the wildcard address reaches the machine itself.
    const endpoint remote = is_any(plain) ? source_for(plain, plain.port()) : plain;
    const endpoint local = is_any(source) ? source_for(remote, port) : source.with_port(port);
    const bool is_mapped = plain != peer;
    return *new stream_handle(std::make_shared<connection_end>(*this, is_mapped ? mapped(local) : local,
                                                               is_mapped ? mapped(remote) : remote, options));
}

handle& sim_driver::open_listener(const endpoint& local, const listener_options& options) {
    if (!local.is_ip()) {
        throw_error(errc::not_supported,
                    "listen at " + local.to_string() + ": simulated nodes support only TCP");
    }
    if (!is_here(local)) {
        throw_error(make_error(EADDRNOTAVAIL), "bind " + local.to_string());
    }
    auto made = std::make_unique<listener_handle>(local, options);
    if (!around_.tcp_ports().bind(number_, made->door)) {
        const std::error_code in_use = make_error(EADDRINUSE);
        throw_error(in_use, net::detail::describe_bind_failure(local, options, in_use));
    }
    return *made.release();
}

handle& sim_driver::open_udp(const endpoint& local, const udp_options& options) {
    // A machine has one interface, so the scope of an address does not matter.
    const endpoint plain = net::detail::with_interface(unmapped(local), 0);
    if (!is_here(plain) && !net::detail::is_multicast(plain) && !is_broadcast(plain)) {
        throw_error(make_error(EADDRNOTAVAIL), "bind " + local.to_string());
    }
    if (net::detail::is_link_local_group(local) && local.scope() == 0 &&
        options.multicast_interface.empty()) {
        const std::error_code invalid = make_error(EINVAL);
        throw_error(invalid, "bind " + local.to_string() + net::detail::hint_at_interface(local, invalid));
    }
    auto made = std::make_unique<udp_handle>(*this, plain, options);
    if (!around_.udp_ports().bind(number_, made->end)) {
        throw_error(make_error(EADDRINUSE), "bind " + local.to_string());
    }
    return *made.release();
}

void sim_driver::connect_udp(handle& socket, const endpoint& peer) {
    if (const int refusal = static_cast<udp_handle&>(socket).end.connect(peer); refusal != 0) {
        throw_error(make_error(-refusal), "connect to " + peer.to_string());
    }
}

void sim_driver::set_membership(handle& socket, const endpoint& group, const std::string&, bool joins) {
    std::set<endpoint>& groups = static_cast<udp_handle&>(socket).end.groups;
    if (joins) {
        groups.insert(group);
    } else {
        groups.erase(group);
    }
}

void sim_driver::configure(handle&, const stream_options&) {}

std::shared_ptr<connection_end> sim_driver::arrive(const endpoint& to, const endpoint& from, bool& was_full) {
    auto* const door = static_cast<listening*>(around_.tcp_ports().receiver_at(number_, to, from));
    was_full = door != nullptr && door->is_full();
    if (door == nullptr || was_full) {
        return nullptr;
    }
    const bool is_v6 = door->local.family() == address_family::v6;
    auto made = std::make_shared<connection_end>(*this, is_v6 ? mapped(to) : to, is_v6 ? mapped(from) : from,
                                                 door->options.accepted);
    door->arrived.push_back(made);
    if (door->accepting != nullptr) {
        accept_op& waiting = *std::exchange(door->accepting, nullptr);
        complete(waiting, accept(*door, waiting));
    }
    return made;
}

int sim_driver::accept(listening& door, accept_op& operation) {
    if (door.arrived.empty()) {
        return -EAGAIN;
    }
    operation.accepted = new stream_handle(std::move(door.arrived.front()));
    door.arrived.pop_front();
    return 0;
}

int sim_driver::begin_connect(connect_op& operation) {
    const std::shared_ptr<connection_end>& end = static_cast<stream_handle&>(*operation.target).end;
    if (node_of(end->remote) == 0) {
        return -ENETUNREACH;
    }
    if (node_of(end->remote) != number_ && is_loopback(end->local)) {
        return -EINVAL; // as on Linux: a loopback address cannot leave its machine
    }
    end->connecting = &operation;
    send_request(end, around_.now() + around_.options().connect_timeout);
    return -EAGAIN;
}

void sim_driver::send_request(const std::weak_ptr<connection_end>& from, monotonic_time give_up) {
    const std::shared_ptr<connection_end> end = from.lock();
    if (end == nullptr || end->connecting == nullptr) {
        return;
    }
    const node_number there = node_of(end->remote);
    world_core& all = around_;
    // The request is lost if the link is cut or clogged.
    if (!end->was_heard() && all.link_between(number_, there).is_open()) {
        all.at(all.due_over(number_, there, 0), [&all, from, there] { hear_request(all, from, there); });
    }
    // Repeats the request, in case the request or the answer is lost.
    const monotonic_time again = all.now() + all.options().connect_retry;
    all.at(std::min(again, give_up), [self = self_, from, give_up, is_last = again >= give_up, there] {
        sim_driver* const here = *self;
        const std::shared_ptr<connection_end> waiting = from.lock();
        if (here == nullptr || waiting == nullptr || waiting->connecting == nullptr) {
            return;
        }
        if (here->around_.at_machine(there).starts == 0) {
            // No machine has this address, so a router reports an unreachable host.
            waiting->fail(-EHOSTUNREACH);
        } else if (is_last) {
            waiting->fail(-ETIMEDOUT);
        } else {
            here->send_request(from, give_up);
        }
    });
}

void sim_driver::hear_request(world_core& all, const std::weak_ptr<connection_end>& from, node_number there) {
    const std::shared_ptr<connection_end> client = from.lock();
    if (client == nullptr || client->was_heard() || !all.at_machine(there).has_power ||
        all.at_machine(there).starts == 0) {
        return;
    }
    const node_number here = client->owner().number();
    if (!all.link_between(here, there).is_open() || !all.link_between(there, here).is_open()) {
        return;
    }
    bool was_full = false;
    std::shared_ptr<connection_end> server;
    if (sim_driver* const host = all.find(there)) {
        server = host->arrive(unmapped(client->remote), unmapped(client->local), was_full);
    }
    if (server != nullptr) {
        connection_end::join(*client, *server);
        server->answer_request();
    } else if (!was_full) {
        all.at(all.due_over(there, here, 0), [from] {
            if (const auto refused = from.lock()) {
                refused->fail(-ECONNREFUSED);
            }
        });
    }
}

void sim_driver::unbind(handle& target) noexcept {
    if (static_cast<sim_handle&>(target).what == sim_handle::kind::udp) {
        around_.udp_ports().unbind(number_, static_cast<udp_handle&>(target).end);
    } else {
        around_.tcp_ports().unbind(number_, static_cast<listener_handle&>(target).door);
    }
}

int sim_driver::shutdown_send(handle& connection) noexcept {
    return has_ended_ ? -ECANCELED : static_cast<stream_handle&>(connection).end->end_sending();
}

std::size_t sim_driver::unacknowledged_bytes(handle& connection) noexcept {
    return static_cast<stream_handle&>(connection).end->unacknowledged_bytes();
}

endpoint sim_driver::local_endpoint(handle& target) {
    auto& of = static_cast<sim_handle&>(target);
    if (of.what == sim_handle::kind::udp) {
        return static_cast<udp_handle&>(of).end.local;
    }
    return of.what == sim_handle::kind::listener ? static_cast<listener_handle&>(of).door.local
                                                 : static_cast<stream_handle&>(of).end->local;
}

endpoint sim_driver::peer_endpoint(handle& target) {
    auto& of = static_cast<sim_handle&>(target);
    return of.what == sim_handle::kind::udp ? static_cast<udp_handle&>(of).end.peer
                                            : static_cast<stream_handle&>(of).end->remote;
}

void sim_driver::release(handle& target, bool reset) noexcept {
    target.released = true;
    // A killed process cannot ask for a reset any more, so its kernel closes the connection normally.
    static_cast<sim_handle&>(target).resets = reset && !has_ended_;
    if (target.in_flight == 0) {
        close(target);
    }
}

void sim_driver::close(handle& target) noexcept {
    auto& closing = static_cast<sim_handle&>(target);
    if (closing.what == sim_handle::kind::file) {
        delete &static_cast<file_handle&>(closing);
        return;
    }
    if (closing.what == sim_handle::kind::udp) {
        unbind(closing);
        delete &static_cast<udp_handle&>(closing);
        return;
    }
    if (closing.what == sim_handle::kind::listener) {
        auto& listener = static_cast<listener_handle&>(closing);
        around_.tcp_ports().unbind(number_, listener.door);
        for (const auto& each : listener.door.arrived) {
            each->release(true);
        }
        delete &listener;
        return;
    }
    auto& stream = static_cast<stream_handle&>(closing);
    stream.end->release(stream.resets);
    delete &stream;
}

void sim_driver::let_go_of(handle* target) noexcept {
    if (target != nullptr && --target->in_flight == 0 && target->released) {
        close(*target);
    }
}

// --- Operations.

bool sim_driver::is_slow_now() const noexcept {
    return machine_.slow_reader.is_any();
}

std::size_t sim_driver::part_to_read(std::size_t most) {
    return is_slow_now() ? std::min(most, slow_bytes) : part_to_send(most);
}

std::size_t sim_driver::part_to_send(std::size_t most) {
    return most > 1 && random_.chance(around_.options().short_rate) ? random_.between(1, most) : most;
}

int sim_driver::try_now(op& operation) {
    switch (operation.kind) {
    case op_kind::recv: {
        auto& receiving = static_cast<recv_op&>(operation);
        connection_end& end = *static_cast<stream_handle&>(*operation.target).end;
        const int result = end.receive(receiving.buffer);
        if (result == -EAGAIN) {
            end.receiving = &receiving;
        }
        return result;
    }
    case op_kind::send: {
        auto& sending = static_cast<send_op&>(operation);
        connection_end& end = *static_cast<stream_handle&>(*operation.target).end;
        const int result = end.send(sending.pieces);
        if (result == -EAGAIN && !sending.eager) {
            end.sending = &sending;
        }
        return result;
    }
    case op_kind::connect:
        return begin_connect(static_cast<connect_op&>(operation));
    case op_kind::accept: {
        auto& accepting = static_cast<accept_op&>(operation);
        listening& door = static_cast<listener_handle&>(*operation.target).door;
        const int result = accept(door, accepting);
        if (result == -EAGAIN) {
            door.accepting = &accepting;
        }
        return result;
    }
    case op_kind::recv_from: {
        auto& receiving = static_cast<recv_from_op&>(operation);
        udp_end& end = static_cast<udp_handle&>(*operation.target).end;
        const int result = end.receive(receiving);
        if (result == -EAGAIN) {
            end.receiving = &receiving;
        }
        return result;
    }
    case op_kind::send_to:
        return static_cast<udp_handle&>(*operation.target).end.send(static_cast<send_to_op&>(operation));
    case op_kind::resolve:
        return resolve_now(static_cast<resolve_op&>(operation));
    default:
        return -static_cast<int>(errc::not_supported);
    }
}

int sim_driver::resolve_now(resolve_op& asked) {
    const std::string host(asked.host);
    if (asked.services == nullptr) {
        if (detail::look_up(host.c_str(), asked.port, AI_NUMERICHOST, asked.endpoints) == 0) {
            return 0;
        }
        if (::strcasecmp(host.c_str(), "localhost") == 0) {
            asked.endpoints.push_back(endpoint::loopback_v4(asked.port));
            return 0;
        }
    }
    if (around_.fails_to_resolve()) {
        around_.tell({.what = happening::unresolved, .node = number_, .text = host});
        return EAI_AGAIN;
    }
    if (asked.services != nullptr) {
        *asked.services = around_.named_service(host);
        return asked.services->empty() ? EAI_NONAME : 0;
    }
    for (const endpoint& each : around_.named(host)) {
        asked.endpoints.push_back(each.with_port(asked.port));
    }
    return asked.endpoints.empty() ? EAI_NONAME : 0;
}

bool sim_driver::submit(op& operation) noexcept {
    if (has_ended_) {
        operation.result = -ECANCELED;
        operation.state = op_state::done;
        return true;
    }
    if (is_file_kind(operation.kind)) {
        files_.submit(static_cast<file_op&>(operation));
        return false;
    }
    if (operation.kind == op_kind::offload) {
        workers_->submit(static_cast<offload_op&>(operation));
        return false;
    }
    const bool is_eager = operation.kind == op_kind::send && static_cast<send_op&>(operation).eager;
    const int result = try_now(operation);
    const bool waits = result == -EAGAIN && !is_eager;
    const bool is_slow = operation.kind == op_kind::recv && is_slow_now();
    // A kernel reports a failed send immediately, but may report a failed read later.
    const bool is_refused = operation.kind == op_kind::send && result < 0;
    if (!waits && !is_slow && (!random_.chance(around_.options().late_rate) || is_refused)) {
        operation.result = result;
        operation.state = op_state::done;
        return true;
    }
    operation.state = op_state::in_flight;
    if (operation.target != nullptr) {
        ++operation.target->in_flight;
    }
    if (!waits) {
        complete_late(operation, result);
    }
    return false;
}

void sim_driver::complete_late(op& operation, int result) {
    late_.push_back({&operation, result, ++late_count_});
    loop_->expect_input();
    const std::uint64_t most = is_slow_now() ? very_late_ns_max : late_ns_max;
    const nanoseconds late(random_.between(1, most));
    around_.at(around_.now() + late, [self = self_, number = late_count_] {
        sim_driver* const here = *self;
        if (here == nullptr) {
            return;
        }
        const auto found = std::ranges::find(here->late_, number, &late_completion::number);
        if (found != here->late_.end()) {
            const late_completion due = *found;
            here->late_.erase(found);
            here->complete(*due.operation, due.result);
        }
    });
}

void sim_driver::give_up() noexcept {
    // No events reach this process any more.
    complete_delayed_now();
}

bool sim_driver::collect_input() noexcept {
    // The delays of a slow reader are a fault, which may well cause timeouts.
    if (!is_slow_now()) {
        complete_delayed_now();
    }
    return true;
}

void sim_driver::complete_delayed_now() noexcept {
    for (const late_completion& each : std::exchange(late_, {})) {
        // The node is running already. Another turn at the same time could keep the world's time from advancing.
        hand_over(*each.operation, each.result);
    }
}

void sim_driver::complete_receive(recv_op& operation, int result) {
    if (is_slow_now()) {
        complete_late(operation, result);
    } else {
        complete(operation, result);
    }
}

void sim_driver::complete(op& operation, int result) {
    hand_over(operation, result);
    around_.touch(number_);
}

void sim_driver::hand_over(op& operation, int result) {
    operation.result = result;
    handle* const target = operation.target;
    loop_->complete(operation);
    let_go_of(target);
    around_.trace(static_cast<std::uint64_t>(operation.kind) << 32 | static_cast<std::uint32_t>(result));
}

bool sim_driver::forget(op& operation) noexcept {
    const auto take = [&operation](auto*& waiting) {
        if (waiting != &operation) {
            return false;
        }
        waiting = nullptr;
        return true;
    };
    if (is_file_kind(operation.kind)) {
        return files_.take_back(operation);
    }
    if (operation.kind == op_kind::offload) {
        return workers_->take_back(static_cast<offload_op&>(operation));
    }
    if (operation.target == nullptr) {
        return false;
    }
    auto& of = static_cast<sim_handle&>(*operation.target);
    if (of.what == sim_handle::kind::listener) {
        return take(static_cast<listener_handle&>(of).door.accepting);
    }
    if (of.what == sim_handle::kind::udp) {
        return take(static_cast<udp_handle&>(of).end.receiving);
    }
    connection_end& end = *static_cast<stream_handle&>(of).end;
    return take(end.receiving) || take(end.sending) || take(end.connecting);
}

void sim_driver::cancel(op& operation) noexcept {
    if (!operation.is_cancellable()) {
        return;
    }
    if (!forget(operation)) {
        // It is too late to cancel the operation, so it will complete with its own result.
        operation.state = op_state::cancelling;
        return;
    }
    handle* const target = operation.target;
    loop_->complete_cancelled(operation);
    let_go_of(target);
}

} // namespace phoenix::net::sim
