# Libraries and programs can share one precompiled header if neither -fPIC nor -fPIE is used.
set(CMAKE_POSITION_INDEPENDENT_CODE OFF)
link_libraries(libfmt::libfmt)
add_subdirectory(resp)
add_subdirectory(resp/client)
add_subdirectory(bench)
add_subdirectory(admin)
if(PHOENIX_SANITIZE)
  # No test runs these with a sanitizer, so they are not built.
  set(programs phoenix-peer phoenix-admin tool_resp_client)
  if(PHOENIX_FUZZERS)
    # Other sanitized builds test phoenix-bench. Builds with fuzz targets skip it to save time.
    list(APPEND programs tool_bench phoenix-bench)
  endif()
  set_target_properties(${programs} PROPERTIES EXCLUDE_FROM_ALL ON)
endif()
