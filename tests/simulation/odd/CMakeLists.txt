phoenix_sources(sources)
phoenix_test_program(phoenix_odd_scenarios ${sources})
target_link_libraries(phoenix_odd_scenarios PRIVATE phoenix::sim_runner)
