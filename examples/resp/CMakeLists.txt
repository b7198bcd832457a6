# All sources except phoenix_peer.cpp form a library, which the tests link, too.
find_package(CLI11 REQUIRED)
phoenix_sources(sources)
list(REMOVE_ITEM sources phoenix_peer.cpp)
add_library(example_resp STATIC ${sources})
target_include_directories(example_resp PUBLIC "${PROJECT_SOURCE_DIR}/examples")
target_link_libraries(example_resp PUBLIC phoenix::replication phoenix::tls
  PRIVATE phoenix_warnings CLI11::CLI11 OpenSSL::Crypto)
target_precompile_headers(example_resp PRIVATE "${PROJECT_SOURCE_DIR}/examples/pch/precompiled.hpp")
if(PHOENIX_PROMETHEUS)
  find_package(Prometheus REQUIRED)
  target_link_libraries(example_resp PRIVATE prometheus::pull)
endif()
set_source_files_properties(metrics_server.cpp PROPERTIES
  COMPILE_DEFINITIONS PHOENIX_HAS_PROMETHEUS=$<BOOL:${PHOENIX_PROMETHEUS}>)
add_executable(example_phoenix_peer phoenix_peer.cpp)
set_target_properties(example_phoenix_peer PROPERTIES OUTPUT_NAME phoenix-peer)
target_link_libraries(example_phoenix_peer PRIVATE phoenix_warnings example_resp)
target_precompile_headers(example_phoenix_peer REUSE_FROM example_resp)
