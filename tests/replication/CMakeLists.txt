phoenix_boost_tests(replication phoenix::daemon OpenSSL::SSL OpenSSL::Crypto ZLIB::ZLIB
  phoenix_flatbuffers phoenix::net_sim)
target_sources(phoenix_tests_replication PRIVATE ../net/exception_count.cpp ../net/test_authority.cpp
  ../support/test_cluster.cpp)
# A single batch would need too much memory.
set_target_properties(phoenix_tests_replication PROPERTIES UNITY_BUILD_BATCH_SIZE 29)
# The time that g++ needs grows faster than the number of instantiations in a batch.
set_source_files_properties(diff/diff_test.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
