# Alerts for a cluster of any Phoenix daemon. List this file under rule_files in the configuration of Prometheus.
groups:
  - name: phoenix
    rules:
      - alert: PhoenixPeerLags
        # Uses min_over_time instead of `for`, whose wait would restart whenever the reason changes.
        expr: (phoenix_peer_backlog_age_seconds and min_over_time(phoenix_peer_backlog_age_seconds[1m]) > 10) * on (instance, job, peer) group_left (reason) phoenix_peer_lag_reason
        annotations:
          summary: "Node {{ $labels.peer }} is {{ $value | humanizeDuration }} behind {{ $labels.instance }}: {{ $labels.reason }}"
      - alert: PhoenixClusterDown
        # With the label `area`, each change of the first problem would restart the wait.
        expr: max by (job) (phoenix_health_level) >= 2
        for: 30s
        annotations:
          summary: "Some requests to {{ $labels.job }} fail: run phoenix-admin health"
      - alert: PhoenixClusterDegraded
        expr: max by (job) (phoenix_health_level) >= 1
        for: 2m
        annotations:
          summary: "{{ $labels.job }} has a problem: run phoenix-admin health"
      - alert: PhoenixNoFailureTolerated
        # A cluster of one or two peers has never tolerated a failure.
        expr: min by (job) (phoenix_health_tolerated_failures) == 0 and max by (job) (max_over_time(phoenix_health_tolerated_failures[1d])) > 0
        for: 10m
        annotations:
          summary: "The next failure in {{ $labels.job }} can cost a majority: run phoenix-admin health"
      - alert: PhoenixLinkFlaps
        # If both sides dial, one reconnection can count as two sessions.
        expr: increase(phoenix_link_sessions_total[10m]) > 10
        annotations:
          summary: "The link from {{ $labels.instance }} to node {{ $labels.peer }} keeps breaking"
      - alert: PhoenixLoopStuck
        expr: phoenix_loop_responsive == 0
        annotations:
          summary: "The event loop of {{ $labels.instance }} does not answer"
      - alert: PhoenixMemoryAlmostFull
        expr: phoenix_memory_used_bytes / phoenix_memory_limit_bytes > 0.9
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} will soon refuse writes"
      - alert: PhoenixGcBlocked
        expr: (phoenix_gc_waiting_seconds > 3600) * on (instance, job) group_left (peer) phoenix_gc_blocked{step="collect"}
        annotations:
          summary: "{{ $labels.instance }} cannot free removed objects because of node {{ $labels.peer }}"
      - alert: PhoenixRenewalsLost
        expr: increase(phoenix_gc_late_renewals_total[1h]) > 0 or increase(phoenix_keyspace_gc_events_total{event="late_renewal"}[1h]) > 0
        annotations:
          summary: "{{ $labels.instance }} has had renewals of objects that had already expired"
      - alert: PhoenixTimeProvisional
        expr: phoenix_cluster_time_provisional == 1
        for: 2m
        annotations:
          summary: "{{ $labels.instance }} deletes no expired objects: start the missing peers, or set the clocks"
      - alert: PhoenixRaftEntriesLost
        expr: phoenix_raft_contradicted == 1
        annotations:
          summary: "A Raft leader lacks writes that {{ $labels.instance }} had committed: see phoenix-admin raft status"
      - alert: PhoenixShardsStuck
        expr: phoenix_keyspace_shards{role="loading"} > 0 and on (instance, job, keyspace) changes(phoenix_keyspace_moved_bytes_total[5m]) + on (instance, job, keyspace) changes(phoenix_keyspace_copies_total{event="loaded"}[5m]) == 0
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} waits for {{ $value }} shards that do not arrive"
      - alert: PhoenixBackupOld
        # Expects a daily backup, from any peer. The range keeps the time of a peer that is down or has lost its disk.
        # Silent until the first backup, since a cache may need none.
        expr: time() - max by (job, namespace) (max_over_time(phoenix_last_backup_timestamp_seconds[1w]) > 0) > 26 * 3600
        annotations:
          summary: "The newest backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old"
      - alert: PhoenixPeerDown
        # Concerns the targets that have answered as peers within the last day, whatever the name of their job.
        expr: up == 0 and on (instance, job) count_over_time(phoenix_loop_responsive[1d])
        for: 2m
        annotations:
          summary: "{{ $labels.instance }} does not answer scrapes"
      - alert: PhoenixAllPeersGone
        # Also fires if the targets are no longer discovered. For several clusters, repeat it with a label of each.
        expr: absent(phoenix_loop_responsive)
        for: 1m
        annotations:
          summary: "No peer answers scrapes"
