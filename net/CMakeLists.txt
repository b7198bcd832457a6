phoenix_library(net src)
phoenix_precompile_standard_headers(phoenix_net coroutine deque netinet/in.h sys/socket.h sys/uio.h)
# The path of a message.
phoenix_optimize(phoenix_net O3 loop stream_core stream_receiver stream_sender timer_queue waiter)
phoenix_optimize(phoenix_net Os
  connect cpu_set default_driver endpoint error file_options file_system kernel/look_up kernel/resolver listener
  loop_options service signals socket_options)
target_link_libraries(phoenix_net PUBLIC Threads::Threads PRIVATE $<BUILD_INTERFACE:phoenix_asio> resolv)
if(PHOENIX_HAS_URING)
  target_link_libraries(phoenix_net PRIVATE phoenix_external::uring)
endif()

phoenix_library(net_sim src/sim)
target_link_libraries(phoenix_net_sim PUBLIC phoenix_net)
# The HTML page of net/include/phoenix/net/sim/journal.hpp is compiled into the library.
phoenix_embed_page(phoenix_net_sim src/sim/page page.css page.html model.js drawing.js controls.js)

add_subdirectory(src/sim/runner sim/runner)
add_subdirectory(src/tls tls)
