set_directory_properties(PROPERTIES INCLUDE_DIRECTORIES "")
phoenix_sources(sources)
add_custom_command(OUTPUT crate_generated.h DEPENDS crate.fbs VERBATIM
  COMMAND "${FLATC_EXECUTABLE}" --cpp "${CMAKE_CURRENT_SOURCE_DIR}/crate.fbs")
phoenix_test_program(warehouse ${sources} crate_generated.h)
target_include_directories(warehouse SYSTEM PRIVATE "${CMAKE_CURRENT_BINARY_DIR}")
target_link_libraries(warehouse PRIVATE phoenix::daemon phoenix_flatbuffers)
phoenix_link_libraries_first(warehouse)

file(GLOB recordings CONFIGURE_DEPENDS "${PROJECT_SOURCE_DIR}/tests/compatibility/*/*/*.tar.xz")
if(NOT recordings)
  message(FATAL_ERROR "expected recordings of the warehouse in tests/compatibility")
endif()
foreach(recording IN LISTS recordings)
  string(REGEX REPLACE ".*/([^/]+/[^/]+)\\.tar\\.xz$" "stored_data/\\1" name "${recording}")
  phoenix_command_test(${name} "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/stored_data.py" check
    "$<TARGET_FILE:warehouse>" "${recording}")
  set_tests_properties(${name} PROPERTIES COST 10)
  # These have snapshots in each algorithm. Continuous integration requires all three libraries.
  if(name MATCHES "/fixed-" AND NOT (PHOENIX_HAS_LZ4 AND PHOENIX_HAS_SNAPPY AND PHOENIX_HAS_ZSTD))
    set_tests_properties(${name} PROPERTIES DISABLED ON)
  endif()
endforeach()
