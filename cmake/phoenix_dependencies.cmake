# Finds the other libraries. Targets that a parent project already has are used in place of a search.
include(CheckCXXSourceCompiles)
include(phoenix_find_library)

# phoenix_find_headers(NAME HEADER PACKAGE TARGET...): defines phoenix_NAME with only the include folders of a library.
# Phoenix compiles these libraries itself, so the binaries and macros of their targets would not fit.
function(phoenix_find_headers name header package)
  phoenix_find_target(found ${package} ${ARGN})
  if(found)
    set(folders "$<TARGET_PROPERTY:${found},INTERFACE_INCLUDE_DIRECTORIES>")
  else()
    # Some distributions have no CMake package of Asio or xxHash.
    string(TOUPPER "PHOENIX_${name}_INCLUDE_DIR" variable)
    find_path(${variable} ${header})
    mark_as_advanced(${variable})
    if(NOT ${variable})
      return()
    endif()
    set(folders "${${variable}}")
  endif()
  add_library(phoenix_${name} INTERFACE IMPORTED)
  target_include_directories(phoenix_${name} INTERFACE "${folders}")
endfunction()

function(phoenix_require_headers name header package)
  phoenix_find_headers(${ARGV})
  if(NOT TARGET phoenix_${name})
    message(FATAL_ERROR "expected ${package}, found neither its CMake package nor <${header}>: "
      "run scripts/install-dependencies, or add its folder to CMAKE_PREFIX_PATH")
  endif()
endfunction()

# phoenix_optional_library(NAME FEATURE HEADER EXPRESSION): follows the option PHOENIX_NAME, and sets PHOENIX_HAS_NAME.
function(phoenix_optional_library name feature header expression)
  string(TOUPPER "PHOENIX_${name}" option)
  string(TOUPPER "PHOENIX_HAS_${name}" result)
  string(TOUPPER "${${option}}" wish)
  if(NOT wish)
    message(STATUS "Phoenix leaves out ${feature}: ${option} is ${wish}")
    return()
  endif()
  phoenix_find_library(${name})
  set(works FALSE)
  if(TARGET phoenix_external::${name})
    get_target_property(found phoenix_external::${name} INTERFACE_LINK_LIBRARIES)
    get_target_property(is_imported ${found} IMPORTED)
    set(works TRUE)
    # A package may lack its headers, or be made for another architecture or standard library. A library that the
    # parent project builds cannot be tried yet.
    if(is_imported)
      set(CMAKE_REQUIRED_LIBRARIES ${found})
      set(CMAKE_REQUIRED_QUIET ON)
      check_cxx_source_compiles("#include <${header}>\nint main() { return !(${expression}); }" ${option}_WORKS)
      set(works ${${option}_WORKS})
    endif()
  endif()
  if(works)
    set(${result} 1 CACHE INTERNAL "")
    return()
  endif()
  # The library may be installed before the next attempt.
  unset(${option}_WORKS CACHE)
  set(reason "CMake and pkg-config found no usable library with <${header}>")
  if(NOT wish STREQUAL "AUTO")
    message(FATAL_ERROR "${option} is ${wish}, but ${reason}: install it, or set ${option} to AUTO or OFF")
  endif()
  message(STATUS "Phoenix leaves out ${feature}: ${reason}")
endfunction()

foreach(name IN ITEMS URING LZ4 SNAPPY ZSTD HTTPLIB)
  set(PHOENIX_HAS_${name} 0 CACHE INTERNAL "")
endforeach()

find_package(Threads REQUIRED)
phoenix_require_headers(asio asio.hpp asio asio::asio asio)
# Asio 1.22 does not detect that clang supports coroutines with libstdc++.
target_compile_definitions(phoenix_asio INTERFACE ASIO_HAS_CO_AWAIT=1)
target_link_libraries(phoenix_asio INTERFACE Threads::Threads)
phoenix_require_headers(fmt fmt/format.h fmt fmt::fmt fmt::fmt-header-only)
# In its usual namespace, the linker would merge this copy of fmt with the program's.
target_compile_definitions(phoenix_fmt INTERFACE fmt=phoenix_fmt)
phoenix_optional_library(uring "the io_uring driver" liburing.h "io_uring_get_probe()")

if(PHOENIX_EXAMPLES)
  phoenix_require_headers(cli11 CLI/CLI.hpp CLI11 CLI11::CLI11)
  phoenix_require_headers(toml toml++/toml.h tomlplusplus tomlplusplus::tomlplusplus)
  phoenix_optional_library(httplib "the example gateway" httplib.h "httplib::Server().bind_to_port(\"localhost\", 0)")
else()
  phoenix_find_headers(cli11 CLI/CLI.hpp CLI11 CLI11::CLI11)
  phoenix_find_headers(toml toml++/toml.h tomlplusplus tomlplusplus::tomlplusplus)
endif()
# Like fmt, these get namespaces of their own.
if(TARGET phoenix_cli11)
  target_compile_definitions(phoenix_cli11 INTERFACE CLI=phoenix_cli)
endif()
if(TARGET phoenix_toml)
  target_compile_definitions(phoenix_toml INTERFACE toml=phoenix_toml)
endif()

# For TLS, and for SHA-256 and HMAC, with which nodes authenticate each other.
if(NOT TARGET OpenSSL::SSL OR NOT TARGET OpenSSL::Crypto)
  find_package(OpenSSL 3.0 REQUIRED COMPONENTS Crypto SSL)
endif()

if(NOT PHOENIX_NET_ONLY)
  phoenix_require_headers(xxhash xxhash.h xxHash xxHash::xxhash)
  phoenix_require_headers(flatbuffers flatbuffers/flatbuffers.h FlatBuffers
    flatbuffers::flatbuffers flatbuffers::flatbuffers_shared flatbuffers::libflatbuffers flatbuffers)
  # The generated code fits only the headers of flatc's own version, so the flatc of their package comes first.
  foreach(target IN ITEMS flatc flatbuffers::flatc)
    if(TARGET ${target} AND NOT FLATC_EXECUTABLE AND NOT CMAKE_CROSSCOMPILING)
      set(FLATC_EXECUTABLE "$<TARGET_FILE:${target}>")
    endif()
  endforeach()
  find_program(FLATC_EXECUTABLE flatc REQUIRED)

  # Phoenix's libraries need only Boost's headers.
  if(NOT TARGET Boost::headers)
    find_package(Boost 1.81 CONFIG REQUIRED)
  endif()
  if(NOT TARGET ZLIB::ZLIB)
    find_package(ZLIB REQUIRED)
  endif()
  phoenix_optional_library(lz4 "LZ4 compression" lz4.h "LZ4_versionNumber()")
  phoenix_optional_library(snappy "Snappy compression" snappy.h "snappy::MaxCompressedLength(1)")
  phoenix_optional_library(zstd "Zstandard compression" zstd.h "ZSTD_versionNumber()")
endif()

if(PHOENIX_TESTS)
  find_package(Python3 REQUIRED COMPONENTS Interpreter)
  # Tests need the shared library of Boost.Test, whatever BUILD_SHARED_LIBS says.
  set(Boost_USE_STATIC_LIBS OFF)
  find_package(Boost 1.81 CONFIG REQUIRED COMPONENTS unit_test_framework)
  add_library(phoenix_boost_test INTERFACE)
  target_link_libraries(phoenix_boost_test INTERFACE Boost::unit_test_framework)
  target_compile_definitions(phoenix_boost_test INTERFACE BOOST_TEST_DYN_LINK)
  # g++ warns about a conversion inside each BOOST_TEST that has a message. clang still checks the tests' conversions.
  target_compile_options(phoenix_boost_test INTERFACE $<$<CXX_COMPILER_ID:GNU>:-Wno-conversion>)
endif()

# No public header depends on these, so users' builds need not know them.
foreach(name IN ITEMS URING LZ4 SNAPPY ZSTD)
  add_compile_definitions(PHOENIX_HAS_${name}=${PHOENIX_HAS_${name}})
endforeach()
