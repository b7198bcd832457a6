phoenix_boost_tests(reentry phoenix::daemon phoenix::net_sim)
target_sources(phoenix_tests_reentry PRIVATE ../support/test_cluster.cpp)
