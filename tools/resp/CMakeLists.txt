# All sources except phoenix_peer.cpp form a library, which the tests link, too.
phoenix_sources(sources)
list(REMOVE_ITEM sources phoenix_peer.cpp)
add_library(tool_resp STATIC ${sources})
phoenix_embed_page(tool_resp server/page page.html)
target_include_directories(tool_resp PUBLIC "${PROJECT_SOURCE_DIR}/tools")
target_link_libraries(tool_resp PUBLIC phoenix::admin phoenix::keyspace phoenix::pubsub phoenix::tls
  PRIVATE phoenix_warnings phoenix_cli11 OpenSSL::Crypto phoenix_toml Boost::headers ZLIB::ZLIB)
if(NOT CMAKE_UNITY_BUILD)
  target_precompile_headers(tool_resp PRIVATE pch/precompiled.hpp)
endif()
set_target_properties(tool_resp PROPERTIES UNITY_BUILD_BATCH_SIZE 36)
add_executable(phoenix-peer phoenix_peer.cpp)
target_link_libraries(phoenix-peer PRIVATE phoenix_warnings tool_resp)
