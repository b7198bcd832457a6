# The library behind phoenix-sim, for programs that simulate their own services. Unlike phoenix::net, it needs CLI11.
find_package(CLI11 QUIET)
if(NOT CLI11_FOUND)
  message(STATUS "CLI11 was not found, so phoenix::sim_runner is not built")
  return()
endif()
phoenix_library(sim_runner .)
phoenix_leave_unoptimized(phoenix_sim_runner)
# In its usual namespace, the linker would merge this copy of CLI11 with the program's, whatever their versions.
target_compile_definitions(phoenix_sim_runner PRIVATE CLI=phoenix_cli)
target_link_libraries(phoenix_sim_runner PUBLIC phoenix_net_sim PRIVATE $<BUILD_INTERFACE:CLI11::CLI11>)
