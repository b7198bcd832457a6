find_package(rapidcheck REQUIRED)
# The tests run thousands of random histories, which take seven times as long at -O0.
phoenix_boost_tests(crdt OPTIMIZED phoenix::crdt rapidcheck)
# When g++ 12.2 optimizes, it falsely warns of reads beyond the inline part of a small vector.
target_compile_options(phoenix_tests_crdt PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-stringop-overread>)
# These sources are slow to compile, so a unity build combines at most 13 of them at a time.
set_target_properties(phoenix_tests_crdt PROPERTIES UNITY_BUILD_BATCH_SIZE 13)
