# Benchmarks of Phoenix and of hand-written rivals. scripts/bench builds and runs them.
add_custom_target(phoenix_benchmarks)
set(CMAKE_UNITY_BUILD OFF)

add_library(phoenix_bench_common STATIC bench_main.c bench_count.c)
set_target_properties(phoenix_bench_common PROPERTIES C_STANDARD 11 C_STANDARD_REQUIRED ON)
target_link_libraries(phoenix_bench_common PUBLIC Threads::Threads PRIVATE phoenix_warnings)

# phoenix_bench_program(NAME "SOURCES" LIBRARIES...)
function(phoenix_bench_program name sources)
  add_executable(${name} ${sources})
  set_target_properties(${name} PROPERTIES C_STANDARD 11 C_STANDARD_REQUIRED ON)
  target_link_libraries(${name} PRIVATE phoenix_bench_common phoenix_warnings ${ARGN})
  add_dependencies(phoenix_benchmarks ${name})
endfunction()

phoenix_bench_program(rival_asio rival_asio.cpp phoenix_asio)
# g++ 16 mistakes the allocator of the coroutine frames in Asio 1.22 for a mismatch.
target_compile_options(rival_asio PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-mismatched-new-delete>)
if(PHOENIX_HAS_URING)
  phoenix_bench_program(rival_uring rival_uring.c phoenix_external::uring)
endif()

phoenix_bench_program(phoenix_bench_micro "phoenix_bench_micro.cpp;malloc_counter.c" phoenix::net)
phoenix_bench_program(phoenix_bench_net phoenix_bench_net.cpp phoenix::net)
phoenix_bench_program(phoenix_bench_steps phoenix_bench_steps.cpp phoenix::net)
phoenix_bench_program(phoenix_bench_embedded phoenix_bench_embedded.cpp phoenix::replication)
phoenix_bench_program(phoenix_bench_pauses phoenix_bench_pauses.cpp phoenix::replication)
phoenix_bench_program(phoenix_bench_operations phoenix_bench_operations.cpp phoenix::replication phoenix::net_sim)

# Cyclone DDS is optional. `scripts/install-dependencies bench` installs it.
find_library(PHOENIX_CYCLONE_LIBRARY ddsc)
find_program(PHOENIX_CYCLONE_IDLC idlc)
mark_as_advanced(PHOENIX_CYCLONE_LIBRARY PHOENIX_CYCLONE_IDLC)
if(PHOENIX_CYCLONE_LIBRARY AND PHOENIX_CYCLONE_IDLC)
  add_custom_command(OUTPUT rival_cyclone.c rival_cyclone.h DEPENDS rival_cyclone.idl
    COMMAND ${PHOENIX_CYCLONE_IDLC} ${CMAKE_CURRENT_SOURCE_DIR}/rival_cyclone.idl)
  phoenix_bench_program(rival_cyclone "rival_cyclone.cpp;${CMAKE_CURRENT_BINARY_DIR}/rival_cyclone.c" ${PHOENIX_CYCLONE_LIBRARY})
  target_compile_features(rival_cyclone PRIVATE cxx_std_23)
  target_include_directories(rival_cyclone SYSTEM PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
endif()

# `scripts/bench report` runs phoenix-peer and phoenix-bench.
if(TARGET phoenix-peer)
  add_dependencies(phoenix_benchmarks phoenix-peer phoenix-bench)
endif()
