# Replays the frames that were recorded with the latest release. upgrade.py, which runs that release, is
# started by hand.
phoenix_sources(sources)
add_executable(phoenix_tests_compatibility ${sources})
target_link_libraries(phoenix_tests_compatibility PRIVATE phoenix_warnings phoenix_boost_test example_resp)
set_target_properties(phoenix_tests_compatibility PROPERTIES POSITION_INDEPENDENT_CODE OFF UNITY_BUILD OFF)
target_precompile_headers(phoenix_tests_compatibility REUSE_FROM example_resp)
if(PHOENIX_QUICK_PROGRAMS)
  target_compile_options(phoenix_tests_compatibility PRIVATE -Og)
endif()
phoenix_command_test(compatibility/recording phoenix_tests_compatibility --report_level=short --color_output=no --
  "${CMAKE_CURRENT_SOURCE_DIR}/recording.txt")
