// The driver of a simulated node. The simulated world takes the place of the kernel.
//
// The world runs the node's loop after each event for the node; this takes no simulated time. The plan of the world
// (plan.hpp) determines how often operations are delayed, and how often reads and writes transfer only a part of the
// data.
#pragma once

#include <phoenix/net/driver.hpp>
#include <phoenix/net/sim/plan.hpp>
#include <phoenix/net/socket_options.hpp>

#include "signal_source.hpp"
#include "sim/connection.hpp"
#include "sim/port_table.hpp"
#include "sim/sim_files.hpp"
#include "sim/sim_workers.hpp"
#include "sim/world_core.hpp"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::net::sim {

class sim_driver final : public driver {
public:
    sim_driver(world_core& around, node_number number);
    ~sim_driver() override;

    [[nodiscard]] world_core& around() const noexcept { return around_; }

    [[nodiscard]] node_number number() const noexcept { return number_; }

    /// Returns the node's address in 10.0.0.0/8. Its last three bytes are the node number.
    [[nodiscard]] static endpoint address_of(node_number number, std::uint16_t port) noexcept;

    /// Returns the node number for an address, even if that node does not exist; 0 if no node can have the address.
    [[nodiscard]] node_number node_of(const endpoint& address) const noexcept;

    /// True for the node's own address, and for loopback and wildcard addresses.
    [[nodiscard]] bool is_here(const endpoint& address) const noexcept;

    /// Returns the address from which the node reaches `remote`.
    [[nodiscard]] endpoint source_for(const endpoint& remote, std::uint16_t port) const noexcept;

    /// True if the node has tasks, or its loop is about to run.
    [[nodiscard]] bool is_busy() const noexcept { return busy_ || wake_is_due_; }

    /// Runs everything that is ready on the loop.
    void run();

    /// Calls what() once, as soon as the loop has no tasks, and no stream or listener that is still closing.
    void when_at_rest(std::function<void()> what) { when_at_rest_ = std::move(what); }

    /// Ends the process: all further operations are cancelled. The caller must then destroy the loop.
    void end_process();

    /// Completes an operation. The node runs after the current event.
    void complete(op& operation, int result);
    /// Completes a read, with a delay if a slow-reader fault is active.
    void complete_receive(recv_op& operation, int result);

    /// The next two functions return how many bytes to transfer: `most` or, at random, fewer. A slow reader gets at
    /// most 64 bytes.
    [[nodiscard]] std::size_t part_to_read(std::size_t most);
    [[nodiscard]] std::size_t part_to_send(std::size_t most);

    /// Creates this node's side of a connection whose client has the address `from`. Returns null if no listener
    /// accepts the connection; `was_full` is true if there is a listener, but its backlog is full.
    [[nodiscard]] std::shared_ptr<connection_end> arrive(const endpoint& to, const endpoint& from,
                                                         bool& was_full);

    // --- Implementation of driver.
    void bind(loop& owner) override;

    [[nodiscard]] const driver_capabilities& capabilities() const noexcept override;

    [[nodiscard]] bool runs_here() const noexcept override { return !has_ended_; }

    void give_up() noexcept override;

    [[nodiscard]] bool is_host_thread() const noexcept override { return true; }

    handle& attach(owned_fd socket) override;
    handle& open_stream(const endpoint& peer, const stream_options& options) override;
    handle& open_listener(const endpoint& local, const listener_options& options) override;
    handle& open_udp(const endpoint& local, const udp_options& options) override;
    void connect_udp(handle& socket, const endpoint& peer) override;
    void set_membership(handle& socket, const endpoint& group, const std::string& interface,
                        bool joins) override;
    void configure(handle& connection, const stream_options& options) override;
    void release(handle& target, bool reset) noexcept override;
    void unbind(handle& target) noexcept override;
    [[nodiscard]] int shutdown_send(handle& connection) noexcept override;
    [[nodiscard]] std::size_t unacknowledged_bytes(handle& connection) noexcept override;
    endpoint local_endpoint(handle& target) override;
    endpoint peer_endpoint(handle& target) override;

    [[nodiscard]] int native_descriptor(handle&) const noexcept override { return -1; }

    [[nodiscard]] bool submit(op& operation) noexcept override;
    void cancel(op& operation) noexcept override;

    void give_back(lent_buffer&) noexcept override {}

    [[nodiscard]] bool can_lend() const noexcept override { return false; }

    void turn(monotonic_time deadline) override;
    [[nodiscard]] bool collect_input() noexcept override;
    void arm(monotonic_time deadline) override;

    void hold(bool busy) override { busy_ = busy; }

    void wake() noexcept override;

    [[nodiscard]] monotonic_time now() noexcept override { return machine_.read_clock(around_.now()); }

    [[nodiscard]] wall_time wall_now() noexcept override;

    [[nodiscard]] std::uint64_t random() noexcept override { return random_.next(); }

    void random_bytes(std::span<std::byte> out) override;

    [[nodiscard]] net::detail::signal_source* own_signals() noexcept override { return &signals_; }

    [[nodiscard]] bool buggify(std::string_view site) override;

private:
    class stream_handle;
    class listener_handle;
    class udp_handle;

    /// Tries the operation and returns its result. On -EAGAIN, the operation waits, unless send_op::eager is set.
    [[nodiscard]] int try_now(op& operation);
    [[nodiscard]] int resolve_now(resolve_op& asked);
    [[nodiscard]] int begin_connect(connect_op& operation);
    void send_request(const std::weak_ptr<connection_end>& from, monotonic_time give_up);
    static void hear_request(world_core& all, const std::weak_ptr<connection_end>& from, node_number there);
    [[nodiscard]] int accept(listening& door, accept_op& operation);
    void let_go_of(handle* target) noexcept;
    void close(handle& target) noexcept;
    /// Removes a waiting operation. Returns false if it was not waiting.
    [[nodiscard]] bool forget(op& operation) noexcept;
    [[nodiscard]] bool is_slow_now() const noexcept;
    /// Converts this machine's time to the world's. The result is in the future, so that simulated time advances.
    [[nodiscard]] monotonic_time when(monotonic_time own) noexcept;

    /// An operation that has its result, but completes later.
    struct late_completion {
        op* operation;
        int result;
        std::uint64_t number;
    };

    void complete_late(op& operation, int result);
    void complete_delayed_now() noexcept;
    /// Like complete(), but does not make the node run.
    void hand_over(op& operation, int result);

    world_core& around_;
    const node_number number_;
    machine& machine_;
    random_source random_;
    sim_files files_;
    std::optional<sim_workers> workers_;
    net::detail::signal_source signals_;
    loop* loop_ = nullptr;
    bool busy_ = false;
    bool wake_is_due_ = false;
    bool has_ended_ = false;
    std::vector<late_completion> late_;
    std::uint64_t late_count_ = 0;
    /// Turns of the loop since the process was killed. An assertion limits this count, to detect endless programs.
    std::uint32_t last_turns_ = 0;
    monotonic_time armed_ = no_deadline;
    std::uint64_t arms_ = 0;
    std::function<void()> when_at_rest_;
    // Scheduled events use this pointer, which is null once the driver is destroyed.
    std::shared_ptr<sim_driver*> self_;
};

} // namespace phoenix::net::sim
