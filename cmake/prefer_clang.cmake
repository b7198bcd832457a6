# The toolchain of the preset `quick`: clang, which builds Phoenix twice as fast as g++. The default compiler is used if
# CXX names one, or if there is no clang that is new enough and has a fitting standard library.
function(phoenix_validate_clang is_valid program)
  set(source "${CMAKE_BINARY_DIR}/CMakeFiles/validate_clang.cpp")
  file(WRITE "${source}" "#include <version>\n#if __clang_major__ < 22 || _GLIBCXX_RELEASE < 16\n#error\n#endif\n")
  execute_process(COMMAND "${program}" -E "${source}" RESULT_VARIABLE status OUTPUT_QUIET ERROR_QUIET)
  if(NOT status EQUAL 0)
    set(${is_valid} FALSE PARENT_SCOPE)
  endif()
endfunction()

if(NOT CMAKE_CXX_COMPILER AND NOT DEFINED ENV{CXX})
  find_program(CMAKE_CXX_COMPILER NAMES clang++-22 clang++ clang++-23
    VALIDATOR phoenix_validate_clang)
  if(NOT CMAKE_CXX_COMPILER)
    unset(CMAKE_CXX_COMPILER CACHE)
  else()
    # The default linker needs several seconds for each program.
    execute_process(COMMAND "${CMAKE_CXX_COMPILER}" -print-prog-name=ld.lld OUTPUT_VARIABLE lld
      OUTPUT_STRIP_TRAILING_WHITESPACE)
    if(IS_ABSOLUTE "${lld}" AND EXISTS "${lld}")
      set(CMAKE_EXE_LINKER_FLAGS_QUICK -fuse-ld=lld CACHE STRING "Linker flags of the build type Quick")
    endif()
  endif()
endif()
