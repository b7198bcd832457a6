# The short versions of the end-to-end tests. They take longer than all other tests, so ctest starts them first.
foreach(judge IN ITEMS alerts pods_in_order systemd_unit)
  phoenix_command_test(tools/deploy/${judge} "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/${judge}.py"
    "$<TARGET_FILE:phoenix-peer>" --short)
  set_tests_properties(tools/deploy/${judge} PROPERTIES SKIP_RETURN_CODE 77 COST 10)
endforeach()
phoenix_command_test(tools/deploy/example_daemon "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/example_daemon.py"
  "$<TARGET_FILE:phoenix-peer>" "$<TARGET_FILE:example_catalog>" --short)
set_tests_properties(tools/deploy/example_daemon PROPERTIES SKIP_RETURN_CODE 77 COST 10)
