phoenix_boost_tests(replication phoenix::replication OpenSSL::SSL)
target_sources(phoenix_tests_replication PRIVATE ../net/test_authority.cpp)
