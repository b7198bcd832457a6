# Programs that the end-to-end tests start.
set_directory_properties(PROPERTIES INCLUDE_DIRECTORIES "")
phoenix_test_program(agent_node agent_node.cpp)
target_link_libraries(agent_node PRIVATE phoenix::replication)
phoenix_test_program(sample_frames sample_frames.cpp)
target_link_libraries(sample_frames PRIVATE phoenix::codec)
