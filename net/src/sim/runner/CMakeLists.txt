# The library behind phoenix-sim, for programs that simulate their own services. Unlike phoenix::net, it needs CLI11.
if(NOT TARGET phoenix_cli11)
  message(STATUS "Phoenix leaves out phoenix::sim_runner: CLI11 was not found")
  return()
endif()
phoenix_library(sim_runner .)
phoenix_leave_unoptimized(phoenix_sim_runner)
target_link_libraries(phoenix_sim_runner PUBLIC phoenix_net_sim PRIVATE $<BUILD_INTERFACE:phoenix_cli11>)
