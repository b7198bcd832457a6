phoenix_sources(sources)
add_executable(phoenix-admin ${sources})
target_link_libraries(phoenix-admin PRIVATE phoenix_warnings tool_resp_value phoenix_cli11)
target_include_directories(phoenix-admin PRIVATE "${PROJECT_SOURCE_DIR}/replication/src")
