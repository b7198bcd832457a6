# No shared library links this code, and it is faster without -fPIC.
set(CMAKE_POSITION_INDEPENDENT_CODE OFF)
link_libraries(phoenix_common)
add_subdirectory(resp)
add_subdirectory(resp/client)
add_subdirectory(bench)
add_subdirectory(admin)
phoenix_leave_unoptimized(phoenix-admin phoenix-bench phoenix_bench tool_bench tool_resp_client)
if(PHOENIX_SANITIZE)
  # With a sanitizer, these are built only if a test links them.
  set_target_properties(phoenix-peer phoenix-admin phoenix-bench phoenix_bench tool_bench tool_resp_client PROPERTIES EXCLUDE_FROM_ALL ON)
endif()
