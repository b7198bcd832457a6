find_package(rapidcheck REQUIRED)
# The longest suite needs a minute of CPU time, and shares the processors with other tests.
set(PHOENIX_TEST_TIMEOUT 900)
phoenix_boost_tests(crdt phoenix::crdt rapidcheck)
if(NOT PHOENIX_SANITIZE)
  # Unlike other tests, these run longer than they compile: thousands of random histories take seven times as long at -O0.
  target_compile_options(phoenix_tests_crdt PRIVATE ${CMAKE_CXX_FLAGS_QUICK})
endif()
# These sources are slow to compile, so a unity build combines at most 13 of them at a time.
set_target_properties(phoenix_tests_crdt PROPERTIES UNITY_BUILD_BATCH_SIZE 13)
