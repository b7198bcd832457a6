phoenix_boost_tests(phoenix_bench tool_bench tool_resp phoenix::net_sim)
if(PHOENIX_SANITIZE)
  # Most of the tests below measure times, which sanitizers distort.
  return()
endif()

add_executable(phoenix_percentiles percentiles/percentiles.cpp)
target_link_libraries(phoenix_percentiles PRIVATE phoenix::net)
phoenix_command_test(phoenix_bench/percentiles python3 -B tests/tools/bench/percentiles/percentiles_test.py "$<TARGET_FILE:phoenix_percentiles>")
phoenix_command_test(phoenix_bench/report python3 -B tests/tools/bench/report_test.py "$<TARGET_FILE:phoenix-bench>")
phoenix_command_test(phoenix_bench/network python3 -B tests/tools/bench/network_test.py "$<TARGET_FILE:phoenix-bench>"
  --own "$<TARGET_FILE:example_bench-mine>")
phoenix_command_test(phoenix_bench/mishaps python3 -B tests/tools/bench/mishaps_test.py "$<TARGET_FILE:phoenix-bench>")
set_tests_properties(phoenix_bench/percentiles phoenix_bench/report phoenix_bench/network PROPERTIES SKIP_RETURN_CODE 77)
