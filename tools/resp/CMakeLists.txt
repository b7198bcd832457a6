# All sources except phoenix_peer.cpp form a library, which the tests link, too.
phoenix_sources(sources)
list(REMOVE_ITEM sources phoenix_peer.cpp)
# phoenix-admin needs only the type of the keys, so scripts/demo need not compile the server.
set(value_sources keyspace/deadlines.cpp keyspace/redis_value.cpp protocol/large_arguments.cpp
  protocol/protocol.cpp)
list(REMOVE_ITEM sources ${value_sources})
add_library(tool_resp_value STATIC ${value_sources})
target_include_directories(tool_resp_value PUBLIC "${PROJECT_SOURCE_DIR}/tools")
target_link_libraries(tool_resp_value PUBLIC phoenix::daemon phoenix::tls PRIVATE phoenix_warnings)
add_library(tool_resp STATIC ${sources})
target_link_libraries(tool_resp PUBLIC tool_resp_value PRIVATE phoenix_warnings OpenSSL::Crypto)
if(NOT CMAKE_UNITY_BUILD)
  target_precompile_headers(tool_resp PRIVATE pch/precompiled.hpp)
endif()
set_target_properties(tool_resp PROPERTIES UNITY_BUILD_BATCH_SIZE 33)
add_executable(phoenix-peer phoenix_peer.cpp)
target_link_libraries(phoenix-peer PRIVATE phoenix_warnings tool_resp)
