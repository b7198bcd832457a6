phoenix_boost_tests(guides phoenix::replication phoenix::net_sim)
