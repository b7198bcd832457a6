# phoenix_check_coroutines(TARGET) makes the build of a target fail if its sources contain expressions with co_await
# that g++ miscompiles. Call it after the target has its sources. Headers are checked only if they are among
# these sources.
function(phoenix_check_coroutines target)
  find_package(Python3 REQUIRED COMPONENTS Interpreter)
  # An installed Phoenix has the script next to this file.
  set(law "${CMAKE_CURRENT_FUNCTION_LIST_DIR}/check_coroutines.py")
  if(NOT EXISTS "${law}")
    set(law "${CMAKE_CURRENT_FUNCTION_LIST_DIR}/../tests/lint/check_coroutines.py")
  endif()

  get_target_property(folder ${target} SOURCE_DIR)
  get_target_property(build_folder ${target} BINARY_DIR)
  get_target_property(listed ${target} SOURCES)
  set(sources "")
  foreach(source IN LISTS listed)
    if(source MATCHES "\\.(hpp|cpp|h|cc|hh|cxx|hxx|cppm|ixx|ipp|inl)$" AND NOT source MATCHES "\\$<")
      cmake_path(ABSOLUTE_PATH source BASE_DIRECTORY "${folder}" OUTPUT_VARIABLE path)
      # Like CMake, this looks for a generated file in the build folder.
      if(NOT EXISTS "${path}")
        cmake_path(ABSOLUTE_PATH source BASE_DIRECTORY "${build_folder}" OUTPUT_VARIABLE path)
      endif()
      list(APPEND sources "${path}")
    endif()
  endforeach()
  if(NOT sources)
    message(FATAL_ERROR "phoenix_check_coroutines(${target}): expected a target with C++ sources; add them first")
  endif()

  set(checked "${CMAKE_CURRENT_BINARY_DIR}/${target}.coroutines-checked")
  add_custom_command(OUTPUT "${checked}" VERBATIM
    COMMAND "${Python3_EXECUTABLE}" -B "${law}" ${sources}
    COMMAND "${CMAKE_COMMAND}" -E touch "${checked}"
    DEPENDS ${sources} "${law}" COMMENT "Checking the coroutines of ${target}")
  target_sources(${target} PRIVATE "${checked}")
endfunction()
