# MODULE selects our own Find modules even with CMAKE_FIND_PACKAGE_PREFER_CONFIG, since only they define these targets.
find_package(Threads REQUIRED)
find_package(Asio MODULE REQUIRED)
find_package(Libfmt MODULE REQUIRED)

if(NOT PHOENIX_NET_ONLY)
  find_package(Xxhash MODULE REQUIRED)
  find_package(Flatbuffers MODULE REQUIRED)
  # For TLS, and for SHA-256 and HMAC, with which nodes authenticate each other.
  find_package(OpenSSL 3.0 REQUIRED COMPONENTS Crypto SSL)
  # Phoenix's libraries need only Boost's headers.
  find_package(Boost 1.81 CONFIG REQUIRED)
  find_package(ZLIB REQUIRED)
endif()

# Optional methods of compression for links between nodes.
foreach(method IN ITEMS Lz4 Snappy Zstd)
  string(TOUPPER "${method}" name)
  set(PHOENIX_HAS_${name} 0)
  if(PHOENIX_${name} AND NOT PHOENIX_NET_ONLY)
    find_package(${method} MODULE REQUIRED)
    set(PHOENIX_HAS_${name} 1)
  endif()
endforeach()

set(PHOENIX_HAS_URING 0)
if(PHOENIX_URING)
  find_package(Liburing MODULE REQUIRED)
  set(PHOENIX_HAS_URING 1)
endif()

if(PHOENIX_TESTS)
  find_package(Python3 REQUIRED COMPONENTS Interpreter)
  # Tests need the shared library of Boost.Test, whatever BUILD_SHARED_LIBS says.
  set(Boost_USE_STATIC_LIBS OFF)
  find_package(Boost 1.81 CONFIG REQUIRED COMPONENTS unit_test_framework)
  add_library(phoenix_boost_test INTERFACE)
  target_link_libraries(phoenix_boost_test INTERFACE Boost::unit_test_framework)
  target_compile_definitions(phoenix_boost_test INTERFACE BOOST_TEST_DYN_LINK)
  if(Boost_VERSION VERSION_GREATER 1.83.0)
    # With Boost 1.91, g++ warns about a conversion inside each BOOST_TEST that has a message.
    target_compile_options(phoenix_boost_test INTERFACE $<$<CXX_COMPILER_ID:GNU>:-Wno-conversion>)
  endif()
endif()

# No public header depends on these, so users' builds need not know them.
foreach(name IN ITEMS URING LZ4 SNAPPY ZSTD)
  add_compile_definitions(PHOENIX_HAS_${name}=${PHOENIX_HAS_${name}})
endforeach()
