phoenix_boost_tests(replication phoenix::replication OpenSSL::SSL ZLIB::ZLIB phoenix::net_sim)
target_sources(phoenix_tests_replication PRIVATE ../net/test_authority.cpp)
# A single batch would need too much memory.
set_target_properties(phoenix_tests_replication PROPERTIES UNITY_BUILD_BATCH_SIZE 56)
target_link_libraries(phoenix_tests_replication PRIVATE flatbuffers::headers)
if(PHOENIX_QUICK_SANITIZERS)
  # These tests instantiate all built-in types.
  get_target_property(sources phoenix_tests_replication SOURCES)
  list(FILTER sources EXCLUDE REGEX "^diff/")
  set_target_properties(phoenix_tests_replication PROPERTIES SOURCES "${sources}")
endif()
