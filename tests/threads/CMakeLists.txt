phoenix_boost_tests(threads phoenix::threads phoenix::agents phoenix::keyspace phoenix_asio)
