# A user's project, which builds the examples and the guides' code in the folder RELEASED. run.py configures it.
cmake_minimum_required(VERSION 4.4)
project(released_programs LANGUAGES CXX)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}/examples")
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)

# These folders have the CMakeLists.txt that the guides show.
foreach(folder IN ITEMS tutorial writing-a-peer benchmarking)
  add_subdirectory("${RELEASED}/${folder}" ${folder})
endforeach()

find_package(phoenix REQUIRED)
file(STRINGS "${RELEASED}/examples/sources.txt" sources)
foreach(source IN LISTS sources)
  cmake_path(GET source STEM name)
  if(NOT TARGET ${name})
    add_executable(${name} "${RELEASED}/examples/${source}")
    target_link_libraries(${name} PRIVATE phoenix::replication phoenix::sim_runner)
    phoenix_check_coroutines(${name})
  endif()
endforeach()
find_package(PkgConfig REQUIRED)
pkg_check_modules(httplib REQUIRED IMPORTED_TARGET cpp-httplib)
target_link_libraries(gateway PRIVATE PkgConfig::httplib)
# Asio 1.22 does not detect that clang supports coroutines with libstdc++.
add_compile_definitions(ASIO_HAS_CO_AWAIT=1)

find_package(Boost CONFIG REQUIRED COMPONENTS unit_test_framework)
file(GLOB guides "${RELEASED}/tests/guides/*.cpp")
add_executable(guides ${guides})
target_link_libraries(guides PRIVATE phoenix::daemon phoenix::net_sim Boost::unit_test_framework)
phoenix_check_coroutines(guides)
