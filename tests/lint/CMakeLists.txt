# checks.txt lists the "laws": scripts that first test themselves, and then check a convention in the source tree.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/checks.txt")
file(STRINGS checks.txt laws)
foreach(law IN LISTS laws)
  phoenix_command_test(lint/${law} "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/${law}.py")
endforeach()
set_tests_properties(lint/formatting PROPERTIES SKIP_RETURN_CODE 77)
phoenix_command_test(lint/dependencies "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/dependencies.py")
phoenix_command_test(mutations/apply "${Python3_EXECUTABLE}" -B "${PROJECT_SOURCE_DIR}/tests/mutations/run.py" --check)
set_tests_properties(mutations/apply PROPERTIES SKIP_RETURN_CODE 77)
# The label `static` marks the tests that do not depend on the build. The tests below it have the label `toolchain`: they
# run compilers, and check what a user's build meets.
get_property(static_tests DIRECTORY PROPERTY TESTS)
set_tests_properties(${static_tests} PROPERTIES LABELS static)

# Each header must compile alone: for each one, a source file is generated that includes only this header, twice.
# A header is skipped if it is the first include of another file in the tree, since that file already proves that the
# header compiles alone.
if(PHOENIX_HEADER_CHECKS)
  set(headers "")
  set(included_first "")
  foreach(folder IN LISTS PHOENIX_FOLDERS)
    foreach(side IN ITEMS include src)
      set(root "${PROJECT_SOURCE_DIR}/${folder}/${side}")
      file(GLOB_RECURSE files CONFIGURE_DEPENDS RELATIVE "${root}" "${root}/*.hpp" "${root}/*.cpp")
      if(NOT PHOENIX_HAS_URING)
        list(FILTER files EXCLUDE REGEX "^uring/")
      endif()
      foreach(file IN LISTS files)
        file(STRINGS "${root}/${file}" first LIMIT_COUNT 1 REGEX "^#include")
        if(first MATCHES "^#include [<\"](.*)[>\"]")
          list(APPEND included_first "${CMAKE_MATCH_1}")
        endif()
      endforeach()
      list(FILTER files INCLUDE REGEX "\\.hpp$")
      list(APPEND headers ${files})
    endforeach()
  endforeach()
  list(REMOVE_ITEM headers ${included_first})
  set(sources "")
  foreach(header IN LISTS headers)
    set(source "${CMAKE_CURRENT_BINARY_DIR}/headers/${header}.cpp")
    file(CONFIGURE OUTPUT "${source}" CONTENT "#include <${header}>\n#include <${header}>\n" @ONLY)
    list(APPEND sources "${source}")
  endforeach()
  add_library(phoenix_headers_alone OBJECT ${sources})
  target_compile_options(phoenix_headers_alone PRIVATE -O0 -g0)
  target_link_libraries(phoenix_headers_alone PRIVATE phoenix_warnings phoenix_asio Boost::headers phoenix::node)
endif()

# Frequent mistakes must produce helpful compiler errors.
phoenix_command_test(lint/mistakes "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/mistakes/try_mistakes.py"
  "${CMAKE_CXX_COMPILER}")
phoenix_command_test(lint/char_order_differs_on_arm "${Python3_EXECUTABLE}" -B
  "${CMAKE_CURRENT_SOURCE_DIR}/mistakes/try_mistakes.py" "${CMAKE_CXX_COMPILER}"
  char_order_differs_on_arm.cpp)

# Compilers and flags that do not fit the libraries must be refused by name.
phoenix_command_test(lint/flags "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/flags/try_flags.py"
  "${CMAKE_COMMAND}" "${CMAKE_CXX_COMPILER}")

phoenix_command_test(lint/compiled_once "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/compiled_once.py"
  "${CMAKE_CXX_COMPILER}" "${CMAKE_NM}")

# Installs this build, and builds a program that uses only find_package(phoenix).
if(PHOENIX_INSTALL)
  phoenix_command_test(lint/package "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/package/try_package.py"
    --cmake "${CMAKE_COMMAND}" --build "${PROJECT_BINARY_DIR}" --compiler "${CMAKE_CXX_COMPILER}"
    --work "${CMAKE_CURRENT_BINARY_DIR}/package")
  phoenix_command_test(lint/service "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/service/try_service.py"
    "${PROJECT_BINARY_DIR}" "-DCMAKE_CXX_COMPILER=${CMAKE_CXX_COMPILER}")
  # lint/package deletes and rebuilds a library. Both tests compile programs, which takes minutes beside other tests.
  set_tests_properties(lint/package lint/service PROPERTIES RESOURCE_LOCK installation TIMEOUT 900)
endif()

if(NOT CMAKE_CROSSCOMPILING)
  phoenix_command_test(lint/configuring "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/configuring.py"
    "${CMAKE_COMMAND}" "-DCMAKE_CXX_COMPILER=${CMAKE_CXX_COMPILER}")
endif()

get_property(toolchain_tests DIRECTORY PROPERTY TESTS)
list(REMOVE_ITEM toolchain_tests ${static_tests})
set_tests_properties(${toolchain_tests} PROPERTIES LABELS toolchain)
