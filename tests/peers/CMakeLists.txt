set_directory_properties(PROPERTIES INCLUDE_DIRECTORIES "")
# The short versions of the end-to-end tests. They take longer than all other tests, so ctest starts them first.
if(TARGET phoenix-peer)
  foreach(judge IN ITEMS counters partitions overflow hostile operation rolling blocks replies differences traffic kills agreement
      admin_leave alerts health verdict pods_in_order systemd_unit
      moving_data restore
      diagnostics copy_joins_production volumes_moved
      locks prefixes recovery garbage_collection metrics large members bootstrap presence pubsub access config_file_is_not_toml arguments
      library_block_too_large consensus_keys throttle placed_keys slow_commands client_memory full_memory)
    phoenix_command_test(peers/${judge} "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/${judge}.py"
      "$<TARGET_FILE:phoenix-peer>" --short)
    set_tests_properties(peers/${judge} PROPERTIES SKIP_RETURN_CODE 77 COST 10)
  endforeach()
  phoenix_command_test(peers/tests_need_io_uring "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/without_io_uring.py"
    "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/blocks.py" "$<TARGET_FILE:phoenix-peer>" --short)
  set_tests_properties(peers/tests_need_io_uring PROPERTIES SKIP_RETURN_CODE 77)
  phoenix_command_test(peers/plain_frames "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/plain_frames.py"
    "$<TARGET_FILE:phoenix-peer>" --short --flatc "${FLATC_EXECUTABLE}")
  phoenix_command_test(peers/presence_example "${Python3_EXECUTABLE}" -B
    "${CMAKE_CURRENT_SOURCE_DIR}/presence_example.py" "$<TARGET_FILE:example_presence>")
  phoenix_command_test(peers/agent_example "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/agent_example.py"
    "$<TARGET_FILE:example_agent>")
  phoenix_command_test(peers/session_store_example "${Python3_EXECUTABLE}" -B
    "${CMAKE_CURRENT_SOURCE_DIR}/session_store_example.py" "$<TARGET_FILE:example_session-store>")
  phoenix_command_test(peers/quoted_examples "${Python3_EXECUTABLE}" -B
    "${CMAKE_CURRENT_SOURCE_DIR}/quoted_examples.py" "$<TARGET_FILE:example_hits>")
  phoenix_command_test(peers/optional_parts "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/optional_parts.py"
    "$<TARGET_FILE:phoenix-peer>" "$<TARGET_FILE:example_hits>")
  set_tests_properties(peers/optional_parts PROPERTIES SKIP_RETURN_CODE 77)
  phoenix_command_test(peers/tls_example "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/tls_example.py"
    "$<TARGET_FILE:example_tls-echo>")
  set_tests_properties(peers/tls_example PROPERTIES SKIP_RETURN_CODE 77)
  # The tests of examples/python fail if a Python module is missing. They are never skipped.
  foreach(judge IN ITEMS python_peer python_keys stalled_clients wire_small_peer_blocks_collection)
    phoenix_command_test(peers/${judge} "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/${judge}.py"
      "$<TARGET_FILE:phoenix-peer>" --short)
  endforeach()
  add_executable(agent_node agent_node.cpp)
  target_compile_options(agent_node PRIVATE -O0 -g0)
  target_link_libraries(agent_node PRIVATE phoenix_warnings phoenix::replication)
  phoenix_command_test(peers/agent_kills "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/agent_kills.py"
    "$<TARGET_FILE:agent_node>" "$<TARGET_FILE:phoenix-peer>" --rounds 3)
  add_executable(sample_frames sample_frames.cpp)
  target_compile_options(sample_frames PRIVATE -O0 -g0)
  target_link_libraries(sample_frames PRIVATE phoenix_warnings phoenix::codec)
  phoenix_command_test(peers/baseline "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/baseline.py"
    "$<TARGET_FILE:phoenix-peer>" --agent-node "$<TARGET_FILE:agent_node>")
  set_tests_properties(peers/baseline PROPERTIES COST 10)
endif()
if(TARGET example_gateway)
  phoenix_command_test(peers/gateway_example "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/gateway_example.py"
    "$<TARGET_FILE:example_gateway>")
endif()
