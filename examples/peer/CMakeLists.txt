# All sources except phoenix_peer.cpp form a library, which the tests link, too.
find_package(CLI11 REQUIRED)
find_package(Tomlplusplus REQUIRED)
phoenix_sources(sources)
list(REMOVE_ITEM sources phoenix_peer.cpp)
add_library(example_peer STATIC ${sources})
target_include_directories(example_peer PUBLIC "${PROJECT_SOURCE_DIR}/examples")
target_link_libraries(example_peer PUBLIC phoenix::replication phoenix::tls
  PRIVATE phoenix_warnings CLI11::CLI11 OpenSSL::Crypto tomlplusplus::headers Boost::headers ZLIB::ZLIB)
target_precompile_headers(example_peer PRIVATE "${PROJECT_SOURCE_DIR}/examples/pch/precompiled.hpp")
add_executable(example_phoenix_peer phoenix_peer.cpp)
set_target_properties(example_phoenix_peer PROPERTIES OUTPUT_NAME phoenix-peer)
target_link_libraries(example_phoenix_peer PRIVATE phoenix_warnings example_peer)
target_precompile_headers(example_phoenix_peer REUSE_FROM example_peer)
