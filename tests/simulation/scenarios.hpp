#pragma once

#include <phoenix/net/sim/scenario.hpp>

namespace phoenix::simulation {

[[nodiscard]] net::sim::outcome run_delta(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_transfer(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_networks(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_relay(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_relay_tls(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_buggy_member(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_stop(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_rolling(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_fenced(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_clocks(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_former(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_repair(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_repair_tree(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_durable(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_gc(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_removals(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_guests(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_guest_history(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_sessions(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_members(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_clusters(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_raft(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_kv(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_causal(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_placement(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_shards(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_rebalance(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_presence(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_tiers(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_strategies(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_releases(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_all_features(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_restarts(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_verdict(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_steady(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_streams(const net::sim::run_options& options);
[[nodiscard]] net::sim::outcome run_files(const net::sim::run_options& options);

} // namespace phoenix::simulation
