# phoenix-sim, and a sample of seeds as tests. The simulated clusters replicate resp::redis_value, a type from
# the RESP example.
phoenix_sources(sources)
add_executable(phoenix_sim ${sources})
set_target_properties(phoenix_sim PROPERTIES OUTPUT_NAME phoenix-sim)
target_link_libraries(phoenix_sim PRIVATE phoenix_warnings example_resp phoenix::sim_runner)
# phoenix-sim reuses the precompiled header of the examples, and so needs the same flags.
set_target_properties(phoenix_sim PROPERTIES POSITION_INDEPENDENT_CODE OFF)
target_precompile_headers(phoenix_sim REUSE_FROM example_resp)
if(PHOENIX_PLANTS)
  # The simulator once found these bugs (net/sim/README.md). The test of each must fail if the bug is enabled again.
  foreach(bug IN ITEMS
      "greeted_in_earlier_life greeter_test/a_handshake_of_an_earlier_incarnation_is_refused"
      "life_taken_twice nodes/trap_node_id_reuse_after_a_clock_was_set_back"
      "later_life_untold delta_machine_test/a_node_learns_through_other_nodes_that_its_incarnation_is_outdated")
    string(REPLACE " " ";" bug "${bug}")
    list(POP_FRONT bug name test)
    phoenix_command_test(simulation/${name} phoenix_tests_replication --run_test=${test})
    set_tests_properties(simulation/${name} PROPERTIES
      ENVIRONMENT PHOENIX_PLANT=${name} PASS_REGULAR_EXPRESSION "error: in \"${test}\"")
  endforeach()
  phoenix_command_test(simulation/planted_bugs
    "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/planted_bugs.py" "$<TARGET_FILE:phoenix_sim>")
  set_tests_properties(simulation/planted_bugs PROPERTIES TIMEOUT 1800)
  return()
endif()
# Small samples; long runs are started by hand. Under sanitizers, a run takes a hundred times as long.
set(delta 1..50 --twice)
set(delta_without_faults 1..20)
set(transfer 1..20)
set(streams 1..40)
set(files 1..100)
set(stop 1..40)
set(rolling 1..20)
set(overtaken 1..40)
set(clocks 1..20)
set(former 1..10)
set(repair 1..20)
set(forgetting 1..30)
set(members 1..6)
set(sessions 1..20)
set(raft 1..20)
set(causal 1..10)
set(placement 1..10)
set(presence 1..40)
if(PHOENIX_SANITIZE)
  set(delta 1..4)
  set(delta_without_faults 1..2)
  set(transfer 2)
  set(streams 1..2)
  set(files 1..4)
  set(stop 1..2)
  set(rolling 1..2)
  set(overtaken 1..2)
  set(clocks 1..2)
  set(former 1)
  set(repair 1..2)
  set(forgetting 1..2)
  set(members 1..2)
  set(sessions 1..2)
  set(raft 1..2)
  set(causal 1..2)
  set(placement 1)
  set(presence 1..2)
endif()
foreach(scenario IN ITEMS delta transfer streams files stop rolling overtaken clocks former repair forgetting sessions raft
                          causal placement members presence)
  phoenix_command_test(simulation/${scenario} phoenix_sim --scenario ${scenario} --jobs 2 --seeds ${${scenario}})
endforeach()
phoenix_command_test(simulation/delta_without_faults
  phoenix_sim --scenario delta --no-faults --jobs 2 --seeds ${delta_without_faults})
if(NOT PHOENIX_SANITIZE)
  phoenix_command_test(simulation/rebalance phoenix_sim --scenario rebalance --seeds 1)
endif()
phoenix_command_test(simulation/simulate_mine example_simulate-mine)
phoenix_command_test(simulation/durable_log example_durable-log)
add_subdirectory(odd)
phoenix_command_test(simulation/command_line "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/command_line.py"
  "$<TARGET_FILE:phoenix_sim>" "$<TARGET_FILE:phoenix_odd_scenarios>")
# Writing the event log (--journal) must not change the behaviour of a seed.
set(journal "${CMAKE_CURRENT_BINARY_DIR}/journal")
phoenix_command_test(simulation/journal sh -c "\"$1\" --seeds 7 --journal \"$2\" && grep -q 'all nodes hold the same' \"$2/delta-7.log\" \\
  && ! grep 'behaved differently' \"$2/delta-7.log\" && grep -q 'all nodes hold the same' \"$2/delta-7.html\""
  sh "$<TARGET_FILE:phoenix_sim>" "${journal}")
