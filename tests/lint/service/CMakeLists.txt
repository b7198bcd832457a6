# A service with its own Asio, which hosts a node of an installed Phoenix. try_service.py builds and runs it.
cmake_minimum_required(VERSION 4.4)
project(service LANGUAGES CXX)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
# The scan would add flags that are not Phoenix's.
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)

set(CMAKE_DISABLE_FIND_PACKAGE_ZLIB ON)
find_package(phoenix QUIET)
if(phoenix_FOUND OR CMAKE_MODULE_PATH)
  message(FATAL_ERROR "expected a search without zlib to fail, and to leave no module path: ${CMAKE_MODULE_PATH}")
endif()
unset(CMAKE_DISABLE_FIND_PACKAGE_ZLIB)

find_package(phoenix REQUIRED)
find_path(SERVICE_ASIO asio.hpp REQUIRED)
find_path(SERVICE_BOOST boost/asio.hpp REQUIRED)

foreach(kind IN ITEMS asio boost)
  string(TOUPPER "SERVICE_${kind}" name)
  add_executable(service_${kind} service.cpp)
  target_include_directories(service_${kind} SYSTEM PRIVATE "${${name}}")
  target_compile_definitions(service_${kind} PRIVATE ${name})
  target_link_libraries(service_${kind} PRIVATE phoenix::replication)
endforeach()
