phoenix_boost_tests(resp tool_resp OpenSSL::SSL OpenSSL::Crypto phoenix::agents phoenix::net_sim)
target_sources(phoenix_tests_resp PRIVATE ../../net/test_authority.cpp ../../support/test_cluster.cpp)
