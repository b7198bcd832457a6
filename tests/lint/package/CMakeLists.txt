# A user's project, which finds an installed Phoenix and includes every installed header.
cmake_minimum_required(VERSION 4.4)
project(phoenix_user LANGUAGES C CXX)
find_package(phoenix 1.0 REQUIRED COMPONENTS net tls codec crdt sim_runner bench)
add_executable(user "${USER_FOLDER}/user.cpp" "${USER_FOLDER}/boost_user.cpp")
target_link_libraries(user PRIVATE phoenix::net phoenix::tls phoenix::codec phoenix::crdt phoenix::sim_runner)
find_path(USER_ASIO asio.hpp REQUIRED)
target_include_directories(user SYSTEM PRIVATE "${USER_ASIO}")
# The check must find a generated header, which is named without its folder.
add_custom_command(OUTPUT generated.h COMMAND "${CMAKE_COMMAND}" -E touch generated.h)
target_sources(user PRIVATE generated.h)
phoenix_check_coroutines(user)

# The programs that were written for the releases. A later release may deprecate what they use, so warnings are allowed.
file(GLOB programs "${CMAKE_CURRENT_SOURCE_DIR}/../../compatibility/*/*.cpp")
add_library(recorded OBJECT EXCLUDE_FROM_ALL ${programs})
target_link_libraries(recorded PRIVATE phoenix::replication phoenix::sim_runner)
target_include_directories(recorded SYSTEM PRIVATE "${USER_ASIO}")
target_compile_options(recorded PRIVATE -fsyntax-only -Wno-error)

# The build of this target must fail, because phoenix_check_coroutines() rejects a co_await in mistaken.cc.
add_library(mistaken OBJECT EXCLUDE_FROM_ALL "${USER_FOLDER}/mistaken.cc")
target_link_libraries(mistaken PRIVATE phoenix::net)
phoenix_check_coroutines(mistaken)
