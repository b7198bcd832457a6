phoenix_boost_tests(replication phoenix::replication OpenSSL::SSL phoenix::net_sim)
target_sources(phoenix_tests_replication PRIVATE ../net/test_authority.cpp)
# A single batch would need too much memory.
set_target_properties(phoenix_tests_replication PROPERTIES UNITY_BUILD_BATCH_SIZE 56)
target_link_libraries(phoenix_tests_replication PRIVATE flatbuffers::headers)
