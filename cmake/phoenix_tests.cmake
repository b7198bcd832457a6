# Environment of all tests: the root of the tree, and options and suppressions of the sanitizers. Recording the
# default of 30 callers for each allocation would take a tenth of a test's time.
set(PHOENIX_TEST_ENVIRONMENT
  "PHOENIX_SOURCE=${PROJECT_SOURCE_DIR}"
  "ASAN_OPTIONS=detect_stack_use_after_return=1:strict_string_checks=1:malloc_context_size=8"
  "UBSAN_OPTIONS=print_stacktrace=1"
  "TSAN_OPTIONS=suppressions=${PROJECT_SOURCE_DIR}/tests/tsan.supp:second_deadlock_stack=1:die_after_fork=0")

# A test counts as hanging after this many seconds. Sanitizers make some tests fifteen times as slow.
set(PHOENIX_TEST_TIMEOUT 300)
if(PHOENIX_SANITIZE)
  set(PHOENIX_TEST_TIMEOUT 900)
elseif(CMAKE_CROSSCOMPILING_EMULATOR)
  # Under QEMU, codec/hostile_payload_test needs several minutes for seeds that make large messages.
  set(PHOENIX_TEST_TIMEOUT 1800)
endif()

# Links the static libraries of a test program before its own object files. Both have copies of the same inline
# functions and templates, and the linker keeps the first copy. In the usual order, the optimized libraries would call
# the tests' unoptimized copies.
function(phoenix_link_libraries_first target)
  get_target_property(pending ${target} LINK_LIBRARIES)
  set(archives "")
  while(pending)
    list(POP_FRONT pending library)
    if(NOT TARGET "${library}")
      continue()
    endif()
    get_target_property(type ${library} TYPE)
    get_target_property(is_imported ${library} IMPORTED)
    if(type STREQUAL "STATIC_LIBRARY" AND NOT is_imported)
      # A library comes before its users, which may be less optimized.
      list(PREPEND archives "$<TARGET_FILE:${library}>")
      get_property(dependencies TARGET ${library} PROPERTY LINK_LIBRARIES)
      list(APPEND pending ${dependencies})
    elseif(type STREQUAL "INTERFACE_LIBRARY" AND NOT is_imported)
      get_property(dependencies TARGET ${library} PROPERTY INTERFACE_LINK_LIBRARIES)
      list(APPEND pending ${dependencies})
    endif()
  endwhile()
  # CMake keeps only the first mention of an archive.
  target_link_options(${target} PRIVATE LINKER:--whole-archive ${archives} LINKER:--no-whole-archive)
endfunction()

# phoenix_test_program(TARGET SOURCE...): adds a program that is not optimized in any build type, since tests take longer to
# compile than to run. The libraries that it links keep their optimization.
function(phoenix_test_program target)
  add_executable(${target} ${ARGN})
  target_link_libraries(${target} PRIVATE phoenix_warnings)
  target_compile_options(${target} PRIVATE -O0)
  # Without this, a twentieth of the functions that g++ emits at -O0 are copies of std::move and std::forward.
  target_compile_options(${target} PRIVATE $<$<CXX_COMPILER_ID:GNU>:-ffold-simple-inlines>)
endfunction()

# phoenix_boost_tests(NAME LIBRARIES...): builds the Boost tests in a folder's sources.txt into the program
# phoenix_tests_<name>. After linking, each top-level suite becomes a ctest test named <name>/<suite>.
function(phoenix_boost_tests name)
  phoenix_sources(sources)
  set(target phoenix_tests_${name})
  phoenix_test_program(${target} ${sources})
  target_link_libraries(${target} PRIVATE phoenix_boost_test ${ARGN})
  phoenix_link_libraries_first(${target})
  # A unity build has so few batches that it is faster without a precompiled header.
  if(EXISTS "${CMAKE_CURRENT_SOURCE_DIR}/pch/precompiled.hpp" AND NOT CMAKE_UNITY_BUILD)
    target_precompile_headers(${target} PRIVATE pch/precompiled.hpp)
  endif()

  set(found "${CMAKE_CURRENT_BINARY_DIR}/${target}.cmake")
  if(NOT EXISTS "${found}")
    file(WRITE "${found}" "add_test(\"${name}/not_built\" \"${target} is not built\")\n")
  endif()
  set_property(DIRECTORY APPEND PROPERTY TEST_INCLUDE_FILES "${found}")
  add_custom_command(TARGET ${target} POST_BUILD VERBATIM
    COMMAND "${CMAKE_COMMAND}" "-DEXECUTABLE=$<TARGET_FILE:${target}>" "-DNAME=${name}" "-DOUTPUT=${found}"
            "-DEMULATOR=${CMAKE_CROSSCOMPILING_EMULATOR}" "-DTIMEOUT=${PHOENIX_TEST_TIMEOUT}"
            "-DENVIRONMENT=${PHOENIX_TEST_ENVIRONMENT}" -P "${PROJECT_SOURCE_DIR}/cmake/discover_suites.cmake")
endfunction()

# Adds a test that runs a command: phoenix_command_test(NAME COMMAND ARGUMENTS...).
function(phoenix_command_test name)
  add_test(NAME "${name}" COMMAND ${ARGN} WORKING_DIRECTORY "${PROJECT_SOURCE_DIR}")
  set_tests_properties("${name}" PROPERTIES TIMEOUT ${PHOENIX_TEST_TIMEOUT} ENVIRONMENT "${PHOENIX_TEST_ENVIRONMENT}")
endfunction()
