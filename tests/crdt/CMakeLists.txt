find_package(rapidcheck REQUIRED)
phoenix_boost_tests(crdt phoenix::crdt rapidcheck)
# These sources are slow to compile, so a unity build combines at most 13 of them at a time.
set_target_properties(phoenix_tests_crdt PROPERTIES UNITY_BUILD_BATCH_SIZE 13)
