phoenix_sources(sources)
add_executable(phoenix-admin ${sources})
target_link_libraries(phoenix-admin PRIVATE phoenix_warnings tool_resp tool_resp_client phoenix_cli11)
