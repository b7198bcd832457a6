# The short versions of the end-to-end tests. They take longer than all other tests, so ctest starts them first.
foreach(judge IN ITEMS differences traffic verdict recovery)
  phoenix_command_test(tools/admin/${judge} "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/${judge}.py"
    "$<TARGET_FILE:phoenix-peer>" --short)
  set_tests_properties(tools/admin/${judge} PROPERTIES SKIP_RETURN_CODE 77 COST 10)
endforeach()
