include(phoenix_tests)

# Tests see the private headers, too. The folders that play the part of a user clear this property.
foreach(folder IN LISTS PHOENIX_FOLDERS)
  include_directories("${PROJECT_SOURCE_DIR}/${folder}/src")
endforeach()

if(PHOENIX_TESTS)
  set(folders ${PHOENIX_TEST_FOLDERS})
  if(NOT folders)
    set(folders net codec crdt replication replication/threads reentry guides simulation examples stored_data
      tools/resp tools/admin tools/bench tools/deploy lint models)
  endif()
  if(NOT PHOENIX_EXAMPLES)
    list(FILTER folders EXCLUDE REGEX "^(simulation|examples|stored_data|tools/)")
  endif()
  foreach(folder IN LISTS folders)
    add_subdirectory(${folder})
  endforeach()
endif()
if(PHOENIX_BENCHMARKS)
  # Built only by the target phoenix_benchmarks.
  add_subdirectory(bench EXCLUDE_FROM_ALL)
endif()
if(PHOENIX_FUZZERS)
  add_subdirectory(fuzz)
endif()
