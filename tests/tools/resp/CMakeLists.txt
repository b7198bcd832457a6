phoenix_boost_tests(resp tool_resp OpenSSL::SSL OpenSSL::Crypto phoenix::agents phoenix::net_sim)
target_sources(phoenix_tests_resp PRIVATE ../../net/test_authority.cpp ../../support/test_cluster.cpp)
if(PHOENIX_SANITIZE)
  # The tests below measure times, which sanitizers distort.
  return()
endif()

add_subdirectory(helpers)
# The short versions of the end-to-end tests. They take longer than all other tests, so ctest starts them first.
foreach(judge IN ITEMS counters partitions overflow hostile operation rolling blocks replies kills agreement health
    moving_data restore diagnostics copy_joins_production volumes_moved locks prefixes garbage_collection metrics large
    members bootstrap presence pubsub access config_file_is_not_toml arguments library_block_too_large consensus_keys
    throttle placed_keys slow_commands client_memory full_memory absences)
  phoenix_command_test(tools/resp/${judge} "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/${judge}.py"
    "$<TARGET_FILE:phoenix-peer>" --short)
  set_tests_properties(tools/resp/${judge} PROPERTIES SKIP_RETURN_CODE 77 COST 10)
endforeach()
phoenix_command_test(tools/resp/tests_need_io_uring "${Python3_EXECUTABLE}" -B "${PROJECT_SOURCE_DIR}/tests/support/without_io_uring.py"
  "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/blocks.py" "$<TARGET_FILE:phoenix-peer>" --short)
set_tests_properties(tools/resp/tests_need_io_uring PROPERTIES SKIP_RETURN_CODE 77)
phoenix_command_test(tools/resp/plain_frames "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/plain_frames.py"
  "$<TARGET_FILE:phoenix-peer>" --short --flatc "${FLATC_EXECUTABLE}")
foreach(judge IN ITEMS stalled_clients wire_small_peer_blocks_collection)
  phoenix_command_test(tools/resp/${judge} "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/${judge}.py"
    "$<TARGET_FILE:phoenix-peer>" --short)
  set_tests_properties(tools/resp/${judge} PROPERTIES SKIP_RETURN_CODE 77)
endforeach()
phoenix_command_test(tools/resp/agent_kills "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/agent_kills.py"
  "$<TARGET_FILE:agent_node>" "$<TARGET_FILE:phoenix-peer>" --rounds 3)
set(broken_link "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/broken_link.py" "$<TARGET_FILE:phoenix-peer>"
  --agent-node "$<TARGET_FILE:agent_node>" --short)
phoenix_command_test(tools/resp/broken_link ${broken_link})
phoenix_command_test(tools/resp/broken_link_tls ${broken_link} --tls)
set_tests_properties(tools/resp/broken_link tools/resp/broken_link_tls PROPERTIES SKIP_RETURN_CODE 77 COST 10)
phoenix_command_test(tools/resp/baseline "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/baseline.py"
  "$<TARGET_FILE:phoenix-peer>" --agent-node "$<TARGET_FILE:agent_node>")
set_tests_properties(tools/resp/baseline PROPERTIES COST 10)
