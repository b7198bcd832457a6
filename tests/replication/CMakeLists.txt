phoenix_boost_tests(replication phoenix::replication)
