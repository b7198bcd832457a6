# phoenix::node has the node with its objects and Raft groups. phoenix::replication adds all optional parts.
phoenix_library(node src)
phoenix_precompile_standard_headers(phoenix_node coroutine deque fmt/format.h map ranges set tuple variant)
target_link_libraries(phoenix_node PUBLIC phoenix_net phoenix_tls phoenix_codec phoenix_crdt PRIVATE OpenSSL::Crypto)
# The path of a write. In one batch, its many small functions can be inlined into each other.
phoenix_optimize(phoenix_node O3
  base/batch_vector base/change_signal base/protocol cluster/closing_ledger cluster/cluster_clock node/node_impl
  shard/consistency/write_tracker shard/delta/batch_builder shard/delta/batch_frames shard/delta/batch_log
  shard/delta/batch_receiver shard/delta/batch_sender shard/delta/lag_watch shard/delta/readable_types
  shard/delta/send_window shard/delta/source_selector shard/delta/watermarks shard/gc/expiry_sweeper
  shard/gc/memory_census shard/notifier shard/progress/ack_exchange shard/progress/ack_guard
  shard/progress/change_history shard/progress/link_agenda shard/progress/peer_table shard/replicator shard/shard
  shard/store/object_slabs shard/store/object_store shard/store/object_table shard/store/plain_changes
  shard/store/working_set shard/update_log shard/write_custody transport/aes_gcm transport/frame_stream
  transport/protocol_host transport/record_cipher transport/record_transport transport/session transport/socket_transport)
phoenix_optimize(phoenix_node Os
  base/error base/format_rules base/identity base/reflection base/shape cluster/clock_exchange cluster/clock_rules
  cluster/departure_rules cluster/format_catalog cluster/holder_record cluster/identity_watch cluster/list_exchange
  cluster/list_rules cluster/member_exchange cluster/member_list cluster/peer_feed node/backup node/ban_keeper
  node/cluster_lag node/copy_review node/departure_check node/directory_stamp node/health node/health_exchange
  node/health_rules node/health_text node/incarnation_keeper node/cluster_identity cluster/founding_rules node/list_file
  node/guest_loan node/guest_registry node/guest_stay node/link_admission node/list_keeper node/member_service
  node/memory_shares node/node_admin node/node_metrics node/peer_directory node/rights_exchange node/service_host
  node/status_rows node/testing node/unstable node/upgrade_coordinator raft/group/bootstrap raft/group/cluster_view
  raft/group/group_history raft/group/group_metrics raft/group/member_changes raft/group/member_plan
  raft/group/member_watch raft/group/snapshot_receiver raft/group/snapshot_sender raft/group/snapshot_store
  raft/group/state_audit raft/group/state_comparison raft/group/survey raft/group/version_switch raft/kv/kv_lock
  raft/log/disk_id raft/log/log_directory raft/log/partial_snapshot raft/log/record_file raft/log/snapshot_stream
  shard/consistency/witness_wait shard/delta/delta_options shard/gc/closing_runner shard/gc/closings shard/gc/counter_pruner
  shard/gc/garbage_collector shard/gc/incarnation_pruner shard/gc/rights_collector shard/gc/tombstone_collector
  shard/lag_status shard/persistence/inspection shard/persistence/manifest shard/persistence/recovery
  shard/persistence/snapshot shard/progress/handover shard/progress/loading shard/progress/opening_rules shard/progress/shard_membership
  shard/progress/stall_watch shard/progress/start_evidence shard/rejoin shard/repair/anti_entropy
  shard/repair/difference_search shard/repair/difference_server shard/repair/object_download
  shard/repair/object_fetcher shard/repair/object_server shard/repair/peer_comparison shard/repair/peer_repair
  shard/repair/repair_link shard/repair/repair_server shard/shard_report shard/transfer storage/data_directory
  storage/file_io storage/journal_reader storage/length_file storage/segment_pool storage/shortage
  telemetry transport/admission
  transport/credential_watch transport/close_reason transport/command_link transport/dialer transport/discovery
  transport/handshake
  transport/handshaker transport/link_credentials transport/own_address transport/refusal_list
  transport/security_options transport/session_acceptor transport/session_host transport/session_opener
  transport/session_options)
if(NOT PHOENIX_SANITIZE)
  # A small program never calls a third of the code in the object files that it needs.
  target_link_options(phoenix_node INTERFACE LINKER:--gc-sections)
endif()

add_library(phoenix_replication INTERFACE)
add_library(phoenix::replication ALIAS phoenix_replication)
set_target_properties(phoenix_replication PROPERTIES EXPORT_NAME replication)
phoenix_library(admin src/admin src/node/admin)
phoenix_library(agents src/agents src/node/agents)
phoenix_library(causal src/services/causal src/node/causal)
phoenix_library(client src/services/client src/node/client)
phoenix_library(keyspace src/keyspace src/node/keyspace)
phoenix_library(presence src/services/presence src/node/presence)
phoenix_library(pubsub src/services/pubsub src/node/pubsub)
phoenix_library(threads src/threads)
foreach(part IN ITEMS admin agents causal client keyspace presence pubsub threads)
  target_link_libraries(phoenix_${part} PUBLIC phoenix_node)
  target_link_libraries(phoenix_replication INTERFACE phoenix_${part})
endforeach()
phoenix_leave_unoptimized(phoenix_admin)
if(PHOENIX_SANITIZE)
  # No sanitized test has a time limit that depends on these.
  phoenix_leave_unoptimized(phoenix_agents phoenix_causal phoenix_client phoenix_presence phoenix_pubsub)
endif()
# In a batch, these would link a part into a program that only is a client, or only calls matches_glob().
set_source_files_properties(src/node/client/open_clients.cpp src/node/client/client_writes.cpp
  src/services/pubsub/glob.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
# In a batch of its own, the client stays out of a program that only serves clients.
phoenix_optimize(phoenix_client O2 node/client/client node/client/client_impl services/client/copy_repair)
target_link_libraries(phoenix_pubsub PUBLIC phoenix_presence)
target_link_libraries(phoenix_keyspace PUBLIC phoenix_client)
target_link_libraries(phoenix_agents PRIVATE phoenix_keyspace)
# An unoptimized build has functions of Boost.PFR, which the linker would merge with those of the user's version.
set_property(TARGET phoenix_node phoenix_admin phoenix_agents APPEND PROPERTY COMPILE_DEFINITIONS pfr=phoenix_pfr)

if(NOT TARGET phoenix_cli11 OR NOT TARGET phoenix_toml)
  message(STATUS "Phoenix leaves out phoenix::daemon: it needs CLI11 and toml++")
  return()
endif()
phoenix_library(daemon src/daemon)
phoenix_embed_page(phoenix_daemon src/daemon/page page.html)
phoenix_leave_unoptimized(phoenix_daemon)
target_link_libraries(phoenix_daemon PUBLIC phoenix_replication
  PRIVATE $<BUILD_INTERFACE:phoenix_cli11> $<BUILD_INTERFACE:phoenix_toml> OpenSSL::Crypto ZLIB::ZLIB)
