# phoenix::node has the node with its objects and Raft groups. phoenix::replication adds all optional parts.
phoenix_library(node src)
phoenix_precompile_standard_headers(phoenix_node coroutine deque fmt/format.h map ranges set tuple variant)
target_link_libraries(phoenix_node PUBLIC phoenix_net phoenix_tls phoenix_codec phoenix_crdt PRIVATE OpenSSL::Crypto)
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
