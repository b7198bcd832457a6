// Causal broadcast: every node delivers each operation once, and only after all operations that it depends on.
//
//   const auto posts = std::make_shared<timeline>();                // a causal::handler
//   causal::causal_service& ordered = node.open_causal(posts);      // on every member, before run()
//   const result<> asked = ordered.publish(question);
//   const crdt::version_vector seen = ordered.delivered();
//   const result<> replied = elsewhere.publish(answer, seen);    // queued until that node has the question
//
// docs/guides/causal.md describes restarts, stability and the bounds. For sets, registers and counters, see
// pure_store.hpp. Use the service only on the loop's thread. Source: K. Birman, A. Schiper, P. Stephenson, Lightweight
// Causal and Atomic Group Multicast (1991).
#pragma once

#include <phoenix/replication/causal_options.hpp>
#include <phoenix/replication/causal_status.hpp>
#include <phoenix/replication/handler.hpp>
#include <phoenix/replication/metric_writer.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/result.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

namespace phoenix::replication::causal {

class causal_service final : public protocol {
public:
    /// Programs use node::open_causal(). `receiver` must outlive the service. Throws errc::invalid_options.
    explicit causal_service(handler& receiver, const causal_options& options = {});
    ~causal_service() override;

    /// Broadcasts an operation. It depends on all operations in `after`, and on all that this node delivers before it.
    ///
    /// The operation is queued while this node is loading or lacks an operation in `after`, or if the caller is the
    /// handler. Operations are delivered in the order of the calls, except that later ones can overtake an operation
    /// that waits for `after`.
    ///
    /// Throws errc::limit_exceeded if the queue is full, or if the operation does not fit into a frame that all members
    /// accept. Throws errc::compacted while this node cannot load (causal_status::failure). Also throws errc::fenced
    /// and errc::stopping; the latter also while the node leaves its cluster. Propagates the exceptions of
    /// handler::prepare(). After an exception, nothing was published.
    ///
    /// The result is `ok` if this node has delivered the operation; other nodes get it asynchronously. It is `unknown`
    /// with errc::queued if the operation will be passed to either handler::deliver() or handler::dropped() later.
    result<> publish(std::vector<std::byte> payload, const crdt::version_vector& after = {});

    /// The operations that this node has delivered, or whose effects it has merged.
    [[nodiscard]] const crdt::version_vector& delivered() const noexcept;

    /// The operations that are causally stable (handler::stabilize).
    [[nodiscard]] const crdt::version_vector& stable() const noexcept;

    /// True until this node has the operations of its peers.
    [[nodiscard]] bool is_loading() const noexcept { return !has_loaded_; }

    [[nodiscard]] causal_status status() const;

    /// Does the work of attach(), for tests that drive the protocol without a node.
    void observe(const crdt::replica_id& self, const membership& others);

private:
    struct parts;

    [[nodiscard]] std::string_view name() const noexcept override { return "causal"; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override;

    void attach(const node_context& node) override { observe(node.self, node.members); }

    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;
    void link_down(net::monotonic_time now, link_id link) noexcept override;
    void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) override;
    void tick(net::monotonic_time now, protocol_output& out) override;
    [[nodiscard]] net::monotonic_time next_tick() const noexcept override;
    [[nodiscard]] std::uint64_t bulk_window() const noexcept override;
    [[nodiscard]] bool delays_stop() const noexcept override;
    void set_leaving(leaving_step step) override;
    [[nodiscard]] std::string leaving_obstacle() const override;
    void write_metrics(telemetry::metric_writer& out) const override;

    /// Copies the node's identity, phase and members, so that publish() never needs the node.
    void observe_node();
    void advance_loading(net::monotonic_time now, protocol_output& out);
    /// Delivers the queued operations that are ready, and drops those that cannot wait any longer.
    void advance_queue(net::monotonic_time now);
    void schedule_tick();
    void expect_writable() const;
    void expect_fits(std::size_t payload_bytes) const;
    void deliver_own(std::vector<std::byte>& payload);

    const std::unique_ptr<parts> parts_;
    /// Both are null before attach().
    const crdt::replica_id* node_self_ = nullptr;
    const membership* others_ = nullptr;
    /// The largest frame that all members accept.
    std::size_t frame_bytes_max_;
    bool has_loaded_ = false;
    bool is_fenced_ = false;
    bool is_stopping_ = false;
    bool is_leaving_ = false;
    /// True during each call that can reach the handler.
    bool is_busy_ = false;
};

} // namespace phoenix::replication::causal
