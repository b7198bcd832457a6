# Programs that the end-to-end tests start.
set_directory_properties(PROPERTIES INCLUDE_DIRECTORIES "")
add_executable(agent_node agent_node.cpp)
target_compile_options(agent_node PRIVATE -O0 -g0)
target_link_libraries(agent_node PRIVATE phoenix_warnings phoenix::replication)
add_executable(sample_frames sample_frames.cpp)
target_compile_options(sample_frames PRIVATE -O0 -g0)
target_link_libraries(sample_frames PRIVATE phoenix_warnings phoenix::codec)
