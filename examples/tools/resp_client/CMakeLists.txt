# The RESP client of phoenix-bench and phoenix-admin.
phoenix_sources(sources)
add_library(example_resp_client STATIC ${sources})
target_include_directories(example_resp_client PUBLIC "${PROJECT_SOURCE_DIR}/examples")
target_link_libraries(example_resp_client PUBLIC phoenix::net phoenix::tls PRIVATE phoenix_warnings)
