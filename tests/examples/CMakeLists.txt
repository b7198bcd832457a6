phoenix_command_test(examples/presence_example "${Python3_EXECUTABLE}" -B
  "${CMAKE_CURRENT_SOURCE_DIR}/presence_example.py" "$<TARGET_FILE:example_presence>")
phoenix_command_test(examples/agent_example "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/agent_example.py"
  "$<TARGET_FILE:example_agent>")
phoenix_command_test(examples/session_store_example "${Python3_EXECUTABLE}" -B
  "${CMAKE_CURRENT_SOURCE_DIR}/session_store_example.py" "$<TARGET_FILE:example_session-store>")
phoenix_command_test(examples/catalog_example "${Python3_EXECUTABLE}" -B
  "${CMAKE_CURRENT_SOURCE_DIR}/catalog_example.py" "$<TARGET_FILE:example_catalog>")
phoenix_command_test(examples/catalog_stops "${Python3_EXECUTABLE}" -B
  "${CMAKE_CURRENT_SOURCE_DIR}/catalog_stops.py" "$<TARGET_FILE:example_catalog>")
phoenix_command_test(examples/catalog_guests "${Python3_EXECUTABLE}" -B
  "${CMAKE_CURRENT_SOURCE_DIR}/catalog_guests.py" "$<TARGET_FILE:example_catalog>" "$<TARGET_FILE:phoenix-admin>")
phoenix_command_test(examples/quoted_examples "${Python3_EXECUTABLE}" -B
  "${CMAKE_CURRENT_SOURCE_DIR}/quoted_examples.py" "$<TARGET_FILE:example_hits>")
phoenix_command_test(examples/optional_parts "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/optional_parts.py"
  "$<TARGET_FILE:phoenix-peer>" "$<TARGET_FILE:example_rpc>")
set_tests_properties(examples/optional_parts PROPERTIES SKIP_RETURN_CODE 77)
phoenix_command_test(examples/tls_example "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/tls_example.py"
  "$<TARGET_FILE:example_tls-echo>")
set_tests_properties(examples/tls_example PROPERTIES SKIP_RETURN_CODE 77)
add_custom_command(OUTPUT backend_generated.h backend_generated.py VERBATIM
  COMMAND "${FLATC_EXECUTABLE}" --cpp "${CMAKE_CURRENT_SOURCE_DIR}/backend.fbs"
  COMMAND "${FLATC_EXECUTABLE}" --python --gen-object-api --gen-onefile "${CMAKE_CURRENT_SOURCE_DIR}/backend.fbs"
  DEPENDS backend.fbs)
phoenix_test_program(python_node python_node.cpp backend_generated.h)
target_include_directories(python_node SYSTEM PRIVATE "${CMAKE_CURRENT_BINARY_DIR}")
target_link_libraries(python_node PRIVATE phoenix::replication phoenix_flatbuffers)
foreach(judge IN ITEMS python_peer python_types python_keys)
  phoenix_command_test(examples/${judge} "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/${judge}.py"
    "$<TARGET_FILE:phoenix-peer>" --short)
  set_tests_properties(examples/${judge} PROPERTIES SKIP_RETURN_CODE 77)
endforeach()
phoenix_command_test(examples/demo "${Python3_EXECUTABLE}" -B scripts/demo.py --program "$<TARGET_FILE:example_catalog>")
set_tests_properties(examples/demo PROPERTIES COST 10)
if(TARGET example_gateway)
  phoenix_command_test(examples/gateway_example "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/gateway_example.py"
    "$<TARGET_FILE:example_gateway>")
endif()
