set_directory_properties(PROPERTIES INCLUDE_DIRECTORIES "")
phoenix_boost_tests(guides phoenix::daemon phoenix::net_sim)
