# Writes one ctest test for each top-level suite of a test program that was just linked. This script takes the variables
# EXECUTABLE, EMULATOR, NAME, OUTPUT, TIMEOUT and ENVIRONMENT. A suite counts as skipped if all of its cases were.
cmake_minimum_required(VERSION 4.4)
set(command ${EMULATOR} "${EXECUTABLE}")
list(JOIN command "]==] [==[" quoted_command)
execute_process(COMMAND ${command} --list_content
  OUTPUT_VARIABLE listed ERROR_VARIABLE listed RESULT_VARIABLE result)
# In this output, the names of top-level suites are not indented. A star marks enabled suites. A description may follow.
string(REPLACE "\n" ";" lines "${listed}")
set(content "")
set(seen "")
foreach(line IN LISTS lines)
  if(line MATCHES "^([A-Za-z_][A-Za-z0-9_]*)\\*(:.*)?$" AND NOT CMAKE_MATCH_1 IN_LIST seen)
    set(suite "${CMAKE_MATCH_1}")
    list(APPEND seen "${suite}")
    string(APPEND content
      "add_test([==[${NAME}/${suite}]==] [==[${quoted_command}]==] [==[--run_test=${suite}]==] "
      "--log_level=test_suite --report_level=short --color_output=no)\n"
      "set_tests_properties([==[${NAME}/${suite}]==] PROPERTIES TIMEOUT ${TIMEOUT}\n"
      "  ENVIRONMENT [==[${ENVIRONMENT}]==]\n"
      "  SKIP_REGULAR_EXPRESSION \"passed with:\\n *[0-9]+ test cases? out of [0-9]+ skipped\")\n")
  endif()
endforeach()
if(NOT result EQUAL 0 OR NOT seen)
  message(FATAL_ERROR "${EXECUTABLE} --list_content listed no test suite (result ${result}):\n${listed}")
endif()
file(WRITE "${OUTPUT}" "${content}")
