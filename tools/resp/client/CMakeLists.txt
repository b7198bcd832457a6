# The RESP client of phoenix-bench.
phoenix_sources(sources)
add_library(tool_resp_client STATIC ${sources})
target_include_directories(tool_resp_client PUBLIC "${PROJECT_SOURCE_DIR}/tools")
target_link_libraries(tool_resp_client PUBLIC phoenix::net phoenix::tls PRIVATE phoenix_warnings)
