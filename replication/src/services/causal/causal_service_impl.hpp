// Causal delivery on top of a shard. The shard replicates, stores and repairs one object, the causal_log. This service
// appends to that log, passes its operations to the handler, truncates it, and finds the stable operations.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/replication/causal.hpp>
#include <phoenix/replication/protocol.hpp>

#include "services/causal/causal_log.hpp"
#include "services/causal/delivery_order.hpp"
#include "services/causal/publish_queue.hpp"
#include "shard/shard.hpp"

#include <memory>
#include <optional>
#include <string>

namespace phoenix::replication::causal::detail {

class causal_service_impl final : public causal_service, public service, private change_observer {
public:
    /// The types of the shard must include causal_log. The service must outlive the shard.
    causal_service_impl(net::loop& owner, replication::detail::shard& data, std::shared_ptr<handler> receiver,
                        const node_tuning& tuning);

    result<> publish(std::vector<std::byte> payload, const crdt::version_vector& after) override;

    [[nodiscard]] const crdt::version_vector& delivered() const noexcept override {
        return order_.delivered();
    }

    [[nodiscard]] const crdt::version_vector& stable() const noexcept override { return stable_; }

    [[nodiscard]] causal_status status() const override;

    /// The part of run() that must go on while the node stops.
    [[nodiscard]] net::task<> keep_delivering();

    /// Does all that is due, except for stability. It can close a batch, so the program's calls must not reach it.
    void work();

private:
    /// The last failure of a step that is tried again after a pause.
    struct setback {
        /// Empty unless the last attempt has failed.
        std::string reason = {};
        net::monotonic_time retry_at = {};
    };

    /// A checkpoint that is not in the log yet.
    struct draft {
        checkpoint saved;
        /// The `backlog_` at which it is written even if its operations are not stable.
        std::size_t due_bytes;
    };

    [[nodiscard]] net::task<> run() override;
    void write_metrics(telemetry::metric_writer& out) const override;

    /// The restore of a backup is a local change, too.
    void changed_locally(const stored_object& object) noexcept override { changed_remotely(object); }

    void changed_remotely(const stored_object& object) noexcept override;

    [[nodiscard]] const causal_log& log() const;
    void write(const causal_log& delta);

    // --- Delivering.
    [[nodiscard]] net::task<> work_after_loading();
    /// Delivers all operations that are ready, and drafts a checkpoint if the log needs one.
    void catch_up();
    void merge_checkpoints();
    /// Stops at the first operation that fails.
    void deliver_ready();
    void count_delivery(const operation& next);

    // --- Publishing.
    void expect_writable() const;
    /// Returns the id of the new operation.
    crdt::dot append(std::vector<std::byte>& payload);
    void advance_queue();
    void schedule();

    // --- Truncating.
    void draft_checkpoint();
    [[nodiscard]] bool is_draft_due() const;
    void write_draft();
    [[nodiscard]] bool may_truncate() const;
    /// Returns the `backlog_` at which this node saves a checkpoint.
    [[nodiscard]] std::size_t checkpoint_threshold() const;
    [[nodiscard]] std::size_t backlog_max() const;
    [[nodiscard]] checkpoint save_checkpoint();

    // --- Stability.
    [[nodiscard]] net::task<> keep_stabilizing();
    [[nodiscard]] bool can_prove_stability() const;
    [[nodiscard]] node_id find_blocker() const;

    // --- Failures.
    /// Calls a function of the handler. Logs and returns its failure, or returns an empty string.
    template <class Call>
    std::string call_handler(const char* function, const Call& call);
    void fail(setback& step, std::string reason);
    void report(net::log_level level, std::string_view key, const std::string& text) const;

    net::loop& loop_;
    replication::detail::shard& shard_;
    object_store& objects_;
    const object_type& log_type_;
    const std::shared_ptr<handler> handler_;
    const causal_options options_;
    const net::nanoseconds barrier_interval_;

    delivery_order order_;
    /// A subset of delivered().
    crdt::version_vector stable_;
    publish_queue queue_;
    causal_counters counters_;
    setback merging_;
    setback delivering_;
    setback saving_;

    /// The size of the delivered operations in the log, which a checkpoint would free. Operations that wait do not
    /// count: if their dependencies are lost, they would fill the log for good.
    std::size_t backlog_ = 0;
    /// The value of causal_log::covered() to which `backlog_` and `draft_` refer.
    crdt::version_vector covered_;
    std::optional<draft> draft_;

    net::event has_unstable_;
    /// Set if the shard was loading when the service last looked.
    net::event awaits_loading_;
    net::event work_;
    net::event_timer next_work_;
    /// True during each call that can reach the handler.
    bool is_busy_ = false;
    bool is_stopping_ = false;
    /// See handler::set_replaying().
    bool is_replaying_ = objects_.is_unread();
};

} // namespace phoenix::replication::causal::detail
