# phoenix::node has the node with its objects, presence and Raft groups. phoenix::replication adds all optional parts.
phoenix_library(node)
phoenix_precompile_standard_headers(phoenix_node coroutine deque fmt/format.h map ranges set tuple variant)
target_link_libraries(phoenix_node PUBLIC phoenix_net phoenix_tls phoenix_codec phoenix_crdt PRIVATE OpenSSL::Crypto)

add_library(phoenix_replication INTERFACE)
add_library(phoenix::replication ALIAS phoenix_replication)
set_target_properties(phoenix_replication PROPERTIES EXPORT_NAME replication)
foreach(part IN ITEMS admin agents causal keyspace threads)
  phoenix_library(${part} ${part})
  target_link_libraries(phoenix_${part} PUBLIC phoenix_node)
  target_link_libraries(phoenix_replication INTERFACE phoenix_${part})
endforeach()
target_link_libraries(phoenix_agents PRIVATE phoenix_keyspace)
# An unoptimized build has functions of Boost.PFR, which the linker would merge with those of the user's version.
target_compile_definitions(phoenix_agents PRIVATE pfr=phoenix_pfr)
