// The status and the metrics of a node.
#include <phoenix/replication/detail/node_impl.hpp>
#include <phoenix/replication/detail/node_metrics.hpp>
#include <phoenix/replication/detail/status_rows.hpp>

namespace phoenix::replication::detail {

void node_impl::write_metrics(telemetry::metric_writer& out) const {
    const node_status now = status(status_scope::brief);
    write_node_metrics(out, now);
    write_peer_metrics(out, now);
    write_consistency_metrics(out, writes_.waits(), reads_.waits(), tokens_.waits(), tokens_.issued());
    write_loop_metrics(out, loop_.statistics());
    protocols_.write_metrics(out);
}

node_status node_impl::status(status_scope scope) const {
    node_status now;
    now.self = objects_.self();
    now.cluster = cluster_;
    now.driver = loop_.driver_name();
    now.listens = mesh_.local_endpoints();
    now.phase = life_.phase();
    now.is_fenced = is_fenced_;
    now.cluster_time = cluster_time();
    now.is_time_provisional = objects_.is_time_provisional();
    now.clock_offset = saved_clock{now.cluster_time, wall_us(loop_)}.offset();
    now.objects = objects_.size();
    now.pending_objects = objects_.pending();
    now.links = link_rows(loop_.now(), delta_, protocols_, mesh_);
    add_peer_rows(now, scope, loop_.now(), delta_, mesh_, detector_);
    now.targets = mesh_.targets();
    now.refusals = mesh_.refusals();
    now.buffered_bytes = delta_.log().bytes();
    now.buffered_batches = delta_.log().batches();
    now.evicted_batches = delta_.log().evicted();
    now.receives_transfer = delta_.is_receiving_transfer();
    now.convergence = convergence();
    now.gc = gc_.status(loop_.now());
    now.gc.reloads = reloads_;
    if (scope == status_scope::full) {
        now.has = delta_.joined();
    } else {
        now.gc.watermark = {};
    }
    now.memory = memory_;
    now.memory.batches.used = delta_.log().bytes();
    now.memory.gc.used = gc_.copied_bytes();
    if (disk_) {
        now.memory.journal.used = disk_->backlog_bytes();
        now.durability = disk_->status();
    }
    now.delta = delta_.counters();
    now.sessions = mesh_.counters();
    now.clients = {clients_.clients(), clients_.applied_writes(), clients_.rejected_writes()};
    return now;
}

} // namespace phoenix::replication::detail
