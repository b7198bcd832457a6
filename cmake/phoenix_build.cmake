# Settings shared by all targets: language level, warnings and sanitizers.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 16 OR
   CMAKE_CXX_COMPILER_ID STREQUAL "Clang" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 22)
  message(FATAL_ERROR "expected g++ 16 or clang 22 or newer, found ${CMAKE_CXX_COMPILER} ${CMAKE_CXX_COMPILER_VERSION}")
endif()
include(CheckCXXSourceCompiles)
check_cxx_source_compiles(
  "#include <version>\n#if defined(__GLIBCXX__) && _GLIBCXX_RELEASE < 16\n#error\n#endif\nint main() {}"
  PHOENIX_HAS_NEW_STANDARD_LIBRARY)
if(NOT PHOENIX_HAS_NEW_STANDARD_LIBRARY)
  unset(PHOENIX_HAS_NEW_STANDARD_LIBRARY CACHE)
  message(FATAL_ERROR "expected the libstdc++ of g++ 16 or newer: pass its folder to clang with --gcc-install-dir. "
    "If it has that, CMakeConfigureLog.yaml shows why a trivial program does not build.")
endif()
if(NOT CMAKE_CXX_STANDARD MATCHES "^2[3-9]$")
  set(CMAKE_CXX_STANDARD 23)
endif()
# Phoenix has no modules, and CMake leaves sources that it scans for them out of unity builds.
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
# Without this, g++ inlines only inline functions and local ones in position-independent code.
add_compile_options($<$<COMPILE_LANG_AND_ID:CXX,GNU>:-fno-semantic-interposition>)
if(BUILD_SHARED_LIBS)
  # The libraries mark no exports, so they must not inherit a parent's hidden visibility.
  set(CMAKE_CXX_VISIBILITY_PRESET default)
endif()
if(PROJECT_IS_TOP_LEVEL)
  set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
endif()
# A parent project chooses its own build type.
if(PROJECT_IS_TOP_LEVEL AND NOT CMAKE_BUILD_TYPE AND NOT CMAKE_CONFIGURATION_TYPES)
  set(CMAKE_BUILD_TYPE Release CACHE STRING "Build type" FORCE)
endif()

# The build type Quick optimizes just enough for the tests that have time limits. See phoenix_leave_unoptimized().
if(NOT CMAKE_CXX_FLAGS_QUICK AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  set(CMAKE_CXX_FLAGS_QUICK -Og)
elseif(NOT CMAKE_CXX_FLAGS_QUICK)
  set(CMAKE_CXX_FLAGS_QUICK -O1)
endif()

find_program(PHOENIX_CCACHE ccache)
if(PHOENIX_CCACHE AND PROJECT_IS_TOP_LEVEL AND NOT DEFINED CMAKE_CXX_COMPILER_LAUNCHER)
  # CCACHE_SLOPPINESS allows precompiled headers. CCACHE_DEPEND avoids running the preprocessor twice. With
  # CCACHE_BASEDIR and relocatable batches, all clones share one cache.
  set(launcher env CCACHE_DEPEND=1 CCACHE_SLOPPINESS=pch_defines,time_macros,include_file_mtime,include_file_ctime
    "CCACHE_BASEDIR=${PROJECT_SOURCE_DIR}" "${PHOENIX_CCACHE}")
  set(CMAKE_UNITY_BUILD_RELOCATABLE ON)
  set(CMAKE_CXX_COMPILER_LAUNCHER "${launcher}")
endif()

# Compiling sources in batches parses the headers less often. These variables do not reach a parent project.
if(NOT DEFINED CMAKE_UNITY_BUILD)
  set(CMAKE_UNITY_BUILD ON)
endif()
if(NOT DEFINED CMAKE_UNITY_BUILD_BATCH_SIZE)
  # meson.build reads this number, too.
  set(CMAKE_UNITY_BUILD_BATCH_SIZE 64)
endif()

# A batch needs up to 3 GiB of memory, so Ninja runs at most one compiler for each 3 GiB, unless the user has set up pools.
if(CMAKE_UNITY_BUILD AND NOT CMAKE_JOB_POOLS AND NOT CMAKE_JOB_POOL_COMPILE)
  cmake_host_system_information(RESULT memory_mib QUERY TOTAL_PHYSICAL_MEMORY)
  math(EXPR compilers "${memory_mib} / 3072")
  if(compilers EQUAL 0)
    set(compilers 1)
  endif()
  set_property(GLOBAL APPEND PROPERTY JOB_POOLS phoenix_compilers=${compilers})
  set(CMAKE_JOB_POOL_COMPILE phoenix_compilers)
endif()

set(PHOENIX_FOLDERS net codec crdt replication)
if(PHOENIX_NET_ONLY)
  set(PHOENIX_FOLDERS net)
endif()

# The project's version comes from the numbers in this header. Meson reads its string.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "${PROJECT_SOURCE_DIR}/common/include/phoenix/config.hpp")
file(STRINGS "${PROJECT_SOURCE_DIR}/common/include/phoenix/config.hpp" version REGEX "PHOENIX_VERSION_STRING")
if(NOT version MATCHES "\"${PROJECT_VERSION}\"")
  message(FATAL_ERROR "expected the version ${PROJECT_VERSION} in config.hpp, found: ${version}")
endif()

add_library(phoenix_options INTERFACE)
set_target_properties(phoenix_options PROPERTIES EXPORT_NAME options)
target_compile_features(phoenix_options INTERFACE cxx_std_23)
target_include_directories(phoenix_options INTERFACE
  "$<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}/common/include>" "$<INSTALL_INTERFACE:${CMAKE_INSTALL_INCLUDEDIR}>")

# Libraries link this target as $<BUILD_INTERFACE:phoenix_warnings>, so that the installed package does not refer to it.
add_library(phoenix_warnings INTERFACE)
target_compile_options(phoenix_warnings INTERFACE
  $<$<COMPILE_LANGUAGE:CXX>:-Wall -Wextra -Wnon-virtual-dtor -Wconversion -Wno-sign-conversion>
  # Plain -Wshadow also warns about correct code. g++ warns about parameters that have the name of a member. In unity
  # builds, clang warns about names that two sources declare.
  $<$<COMPILE_LANG_AND_ID:CXX,GNU>:-Wshadow=local>
  $<$<AND:$<NOT:$<BOOL:${CMAKE_UNITY_BUILD}>>,$<COMPILE_LANG_AND_ID:CXX,Clang>>:-Wshadow>
  # g++ reports false positives in inlined standard and Boost containers.
  $<$<COMPILE_LANG_AND_ID:CXX,GNU>:-Wno-array-bounds -Wno-stringop-overflow -Wno-stringop-overread>
  # At -O3, which a parent project may choose, g++ also reports false positives in code that concatenates strings.
  $<$<AND:$<NOT:$<BOOL:${PROJECT_IS_TOP_LEVEL}>>,$<COMPILE_LANG_AND_ID:CXX,GNU>>:-Wno-restrict -Wno-maybe-uninitialized>
  # A unity build #includes all sources, and g++ warns about anonymous namespaces in included files.
  $<$<AND:$<BOOL:${CMAKE_UNITY_BUILD}>,$<COMPILE_LANG_AND_ID:CXX,GNU>>:-Wno-subobject-linkage>
  $<$<COMPILE_LANGUAGE:C>:-Wall -Wextra>)
if(PHOENIX_WERROR)
  target_compile_options(phoenix_warnings INTERFACE -Werror)
endif()

if(PHOENIX_SANITIZE)
  add_compile_options(-fsanitize=${PHOENIX_SANITIZE} -fno-sanitize-recover=all -fno-omit-frame-pointer)
  add_link_options(-fsanitize=${PHOENIX_SANITIZE})
  if(PHOENIX_SANITIZE STREQUAL "address,undefined" AND CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
    # These checks take a fifth of the compile time, and the address sanitizer finds most of the same bugs.
    add_compile_options(-fno-sanitize=null,vptr,object-size,function,pointer-overflow)
  endif()
endif()
if(PHOENIX_FUZZERS)
  add_compile_options(-fsanitize=fuzzer-no-link)
endif()

# Generates <phoenix/detail/library_facts.hpp>: see library_facts.cpp. A target takes the options that are set when it is
# added, so this must follow all calls of add_compile_options().
get_property(is_multi_config GLOBAL PROPERTY GENERATOR_IS_MULTI_CONFIG)
set(facts_folder "${PROJECT_BINARY_DIR}/common/include$<${is_multi_config}:/$<CONFIG>>")
set(PHOENIX_LIBRARY_FACTS "${facts_folder}/phoenix/detail/library_facts.hpp")
add_library(phoenix_facts_probe OBJECT common/library_facts.cpp)
target_include_directories(phoenix_facts_probe PRIVATE common/include)
target_compile_options(phoenix_facts_probe PRIVATE -fno-lto)
add_custom_command(OUTPUT "${PHOENIX_LIBRARY_FACTS}" VERBATIM
  COMMAND "${CMAKE_COMMAND}" -E make_directory "${facts_folder}/phoenix/detail"
  COMMAND grep -a "^#define PHOENIX_LIBRARY_" "$<TARGET_OBJECTS:phoenix_facts_probe>" > "${PHOENIX_LIBRARY_FACTS}"
  DEPENDS phoenix_facts_probe "$<TARGET_OBJECTS:phoenix_facts_probe>"
  COMMENT "Recording the compiler and its flags")
add_custom_target(phoenix_facts DEPENDS "${PHOENIX_LIBRARY_FACTS}")
add_dependencies(phoenix_options phoenix_facts)
target_include_directories(phoenix_options INTERFACE "$<BUILD_INTERFACE:${facts_folder}>")

# phoenix_sources(OUT [FOLDER]): sets OUT to the sources listed in the sources.txt of this folder, or of a subfolder. Meson
# reads the same file, and scripts/format keeps it up to date. Builds without io_uring skip its driver.
function(phoenix_sources out)
  cmake_path(APPEND CMAKE_CURRENT_SOURCE_DIR ${ARGN} sources.txt OUTPUT_VARIABLE list)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "${list}")
  file(STRINGS "${list}" sources)
  if(NOT PHOENIX_HAS_URING)
    list(FILTER sources EXCLUDE REGEX "^uring/")
  endif()
  if(ARGN)
    list(TRANSFORM sources PREPEND "${ARGN}/")
  endif()
  set(${out} "${sources}" PARENT_SCOPE)
endfunction()

# phoenix_library(NAME FOLDER...): adds the target phoenix_<name> from the sources.txt of some folders, with the alias and
# exported name phoenix::<name>. Its users see the include/ of PHOENIX_LIBRARY_DIR, and only the target itself sees src/.
function(phoenix_library name)
  add_library(phoenix_${name})
  foreach(folder IN LISTS ARGN)
    phoenix_sources(sources ${folder})
    target_sources(phoenix_${name} PRIVATE ${sources})
  endforeach()
  target_include_directories(phoenix_${name} PUBLIC "$<BUILD_INTERFACE:${PHOENIX_LIBRARY_DIR}/include>"
    PRIVATE "${PHOENIX_LIBRARY_DIR}/src")
  # With these, the linker's --gc-sections can drop single functions.
  target_compile_options(phoenix_${name} PRIVATE -ffunction-sections -fdata-sections)
  # The padding in front of the targets of jumps would be 3 % of a program's code.
  target_compile_options(phoenix_${name} PRIVATE $<$<COMPILE_LANG_AND_ID:CXX,GNU>:-fno-align-jumps>)
  # All replicas must compute the same numbers, whatever flags a parent project has.
  target_compile_options(phoenix_${name} PRIVATE -fno-fast-math -ffp-contract=off)
  add_library(phoenix::${name} ALIAS phoenix_${name})
  set_target_properties(phoenix_${name} PROPERTIES
    EXPORT_NAME ${name} VERSION ${PROJECT_VERSION} SOVERSION ${PROJECT_VERSION_MAJOR}.${PROJECT_VERSION_MINOR})
  target_link_libraries(phoenix_${name} PUBLIC phoenix_options PRIVATE $<BUILD_INTERFACE:phoenix_warnings>)
  if(NOT name STREQUAL "common")
    target_link_libraries(phoenix_${name} PRIVATE phoenix_common)
  endif()
  set_property(GLOBAL APPEND PROPERTY PHOENIX_LIBRARIES phoenix_${name})
endfunction()

# Precompiles the standard headers that most sources include, and the headers that are passed after the target. Do not
# pass Phoenix's headers: changing one would rebuild the whole library. Large unity batches gain nothing.
function(phoenix_precompile_standard_headers target)
  if(CMAKE_UNITY_BUILD)
    return()
  endif()
  set(headers algorithm array chrono concepts cstddef cstdint cstring functional memory optional span string string_view
    system_error type_traits utility vector ${ARGN})
  list(TRANSFORM headers REPLACE "(.+)" "<\\1>")
  target_precompile_headers(${target} PRIVATE ${headers})
endfunction()

# phoenix_leave_unoptimized(TARGET...): in the build type Quick, compiles targets at -O0, which takes half the time. Use it
# for code in which the tests spend little of their time.
function(phoenix_leave_unoptimized)
  foreach(target IN LISTS ARGN)
    target_compile_options(${target} PRIVATE $<$<CONFIG:Quick>:-O0>)
  endforeach()
endfunction()

# phoenix_optimize(TARGET LEVEL NAME...): where the build would use -O2, compiles some sources together, at this level.
# A name is a path below src/ without .cpp, or a folder. The level Os halves the code; use it only for sources that no
# write, read or message passes through.
function(phoenix_optimize target level)
  get_target_property(sources ${target} SOURCES)
  set(chosen "")
  foreach(name IN LISTS ARGN)
    set(found ${sources})
    list(FILTER found INCLUDE REGEX "^(src|\\.)/${name}(\\.cpp$|/)")
    if(NOT found)
      message(FATAL_ERROR "expected a source or a folder ${name} in ${target}")
    endif()
    list(APPEND chosen ${found})
  endforeach()
  string(TOUPPER "${CMAKE_BUILD_TYPE}" type)
  string(REGEX REPLACE ".*(-O[^ ]*).*" "\\1" usual "${CMAKE_CXX_FLAGS} ${CMAKE_CXX_FLAGS_${type}}")
  if(NOT usual STREQUAL "-O2" OR NOT CMAKE_UNITY_BUILD)
    return()
  endif()
  # CMake puts no source with options of its own into a batch, so this makes the batches.
  set_source_files_properties(${chosen} PROPERTIES HEADER_FILE_ONLY ON)
  list(TRANSFORM chosen REPLACE "(.+)" "#include \"\\1\"\n")
  list(LENGTH chosen count)
  math(EXPR last "${count} - 1")
  foreach(first RANGE 0 ${last} 64)
    list(SUBLIST chosen ${first} 64 lines)
    list(JOIN lines "" lines)
    set(batch "${CMAKE_CURRENT_BINARY_DIR}/${target}_${level}_${first}.cpp")
    file(CONFIGURE OUTPUT "${batch}" CONTENT "${lines}" @ONLY)
    target_sources(${target} PRIVATE "${batch}")
    set_source_files_properties("${batch}" PROPERTIES
      COMPILE_OPTIONS -${level} INCLUDE_DIRECTORIES "${CMAKE_CURRENT_SOURCE_DIR}" SKIP_UNITY_BUILD_INCLUSION ON)
  endforeach()
endfunction()

# phoenix_embed_page(TARGET FOLDER FILE...): compiles an HTML page into a library. In FOLDER/page.cpp.in, @page_css@
# stands for the contents of FOLDER/page.css.
function(phoenix_embed_page target folder)
  foreach(file IN LISTS ARGN)
    string(REPLACE "." "_" name "${file}")
    file(READ ${folder}/${file} ${name})
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/${folder}/${file}")
  endforeach()
  configure_file(${folder}/page.cpp.in ${target}_page.cpp @ONLY)
  target_sources(${target} PRIVATE "${CMAKE_CURRENT_BINARY_DIR}/${target}_page.cpp")
endfunction()
