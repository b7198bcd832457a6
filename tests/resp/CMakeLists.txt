phoenix_boost_tests(resp example_peer OpenSSL::SSL)
target_sources(phoenix_tests_resp PRIVATE ../net/test_authority.cpp)
