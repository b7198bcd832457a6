# Builds the same programs as CMakeLists.txt, except rival_cyclone. scripts/bench uses only the CMake build.
bench_common = static_library('phoenix_bench_common', 'bench_main.c', 'bench_count.c',
  dependencies: threads, override_options: ['c_std=gnu11'])

bench_programs = [
  ['rival_asio', ['rival_asio.cpp'], [asio]],
  ['phoenix_bench_micro', ['phoenix_bench_micro.cpp', 'malloc_counter.c'], [phoenix_net_dep]],
  ['phoenix_bench_net', ['phoenix_bench_net.cpp'], [phoenix_net_dep]],
  ['phoenix_bench_steps', ['phoenix_bench_steps.cpp'], [phoenix_net_dep]],
  ['phoenix_bench_embedded', ['phoenix_bench_embedded.cpp'], [phoenix_replication_dep]],
  ['phoenix_bench_pauses', ['phoenix_bench_pauses.cpp'], [phoenix_replication_dep]],
  ['phoenix_bench_operations', ['phoenix_bench_operations.cpp'], [phoenix_replication_dep, phoenix_net_sim_dep]],
]
if has_uring
  bench_programs += [['rival_uring', ['rival_uring.c'], [liburing]]]
endif

foreach program : bench_programs
  executable(program[0], program[1], link_with: bench_common, dependencies: [threads] + program[2],
    override_options: ['c_std=gnu11', 'unity=off'])
endforeach
