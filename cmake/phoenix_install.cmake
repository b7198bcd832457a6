# Installs the programs, the libraries, the public headers as <phoenix/net/...>, and the package that docs/reference/building.md describes.
include(CMakePackageConfigHelpers)
include(phoenix_pkg_config)
set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME development)
set(package_dir "${CMAKE_INSTALL_LIBDIR}/cmake/phoenix")

get_property(libraries GLOBAL PROPERTY PHOENIX_LIBRARIES)
set(programs "")
if(PHOENIX_EXAMPLES)
  set(programs phoenix-bench phoenix-admin)
  if(PHOENIX_GATEWAY)
    list(APPEND programs phoenix-peer)
  endif()
endif()
# `cmake --install` does not build anything, and fails if a file is missing. So missing files are built first.
add_custom_target(phoenix_installed DEPENDS ${libraries} ${programs})
set(installed_files "")
foreach(target IN LISTS libraries programs)
  list(APPEND installed_files "$<TARGET_FILE:${target}>")
endforeach()
install(CODE "
  set(files \"${installed_files}\")
  foreach(file IN LISTS files)
    if(NOT EXISTS \"\${file}\")
      message(STATUS \"Building the missing libraries and programs\")
      execute_process(COMMAND \"${CMAKE_COMMAND}\" --build \"${CMAKE_BINARY_DIR}\" --target phoenix_installed --config \"$<CONFIG>\"
        COMMAND_ERROR_IS_FATAL ANY)
      break()
    endif()
  endforeach()" ALL_COMPONENTS)
if(BUILD_SHARED_LIBS)
  # A program's RUNPATH holds only for the libraries that it names itself, so each library needs its own.
  file(RELATIVE_PATH library_path "/${CMAKE_INSTALL_FULL_BINDIR}" "/${CMAKE_INSTALL_FULL_LIBDIR}")
  set_property(TARGET ${programs} APPEND PROPERTY INSTALL_RPATH "$ORIGIN/${library_path}")
  set_property(TARGET ${libraries} APPEND PROPERTY INSTALL_RPATH "$ORIGIN")
endif()
install(TARGETS phoenix_options ${libraries} EXPORT phoenix_targets)
if(programs)
  install(TARGETS ${programs} COMPONENT programs)
  install(FILES tools/deploy/alerts.yml tools/deploy/dashboard.json
    DESTINATION "${CMAKE_INSTALL_DATADIR}/phoenix" COMPONENT programs)
endif()
# A manual page is made from the program's --help, so the program must run on this machine.
if(programs AND NOT CMAKE_CROSSCOMPILING)
  find_package(Python3 REQUIRED COMPONENTS Interpreter)
  foreach(target IN LISTS programs)
    set(page "${PROJECT_BINARY_DIR}/$<TARGET_FILE_NAME:${target}>.1.gz")
    install(CODE "execute_process(COMMAND \"${Python3_EXECUTABLE}\" \"${PROJECT_SOURCE_DIR}/scripts/manual-page\"
      \"$<TARGET_FILE:${target}>\" \"${page}\" COMMAND_ERROR_IS_FATAL ANY)" COMPONENT programs)
    install(FILES "${page}" DESTINATION "${CMAKE_INSTALL_MANDIR}/man1" COMPONENT programs)
  endforeach()
endif()
foreach(library IN LISTS libraries)
  phoenix_install_pkg_config(${library})
endforeach()
install(EXPORT phoenix_targets NAMESPACE phoenix:: FILE phoenix-targets.cmake DESTINATION "${package_dir}")
foreach(folder IN ITEMS common ${PHOENIX_FOLDERS})
  install(DIRECTORY "${PROJECT_SOURCE_DIR}/${folder}/include/phoenix" DESTINATION "${CMAKE_INSTALL_INCLUDEDIR}"
    PATTERN meson.build EXCLUDE)
endforeach()
install(FILES "${PHOENIX_LIBRARY_FACTS}" DESTINATION "${CMAKE_INSTALL_INCLUDEDIR}/phoenix/detail")
install(FILES LICENSE net/phoenix-gdb.py DESTINATION "${CMAKE_INSTALL_DATADIR}/phoenix")
if(NOT PHOENIX_NET_ONLY)
  install(TARGETS phoenix_replication EXPORT phoenix_targets)
  phoenix_install_pkg_config(phoenix_replication)
  install(DIRECTORY "${PROJECT_BINARY_DIR}/codec/include/phoenix" DESTINATION "${CMAKE_INSTALL_INCLUDEDIR}"
    FILES_MATCHING PATTERN "*.hpp")
  install(DIRECTORY "${PROJECT_SOURCE_DIR}/codec/schema" DESTINATION "${CMAKE_INSTALL_DATADIR}/phoenix"
    FILES_MATCHING PATTERN "*.fbs" PATTERN released EXCLUDE)
  # The sources of the Python package, for `pip install`. Its setup.py finds the schemas beside its folder.
  install(DIRECTORY "${PROJECT_SOURCE_DIR}/examples/python" DESTINATION "${CMAKE_INSTALL_DATADIR}/phoenix"
    FILES_MATCHING PATTERN "*.py" PATTERN "*.toml" PATTERN __pycache__ EXCLUDE)
endif()

set(optional_libraries "")
foreach(library IN ITEMS uring lz4 snappy zstd)
  string(TOUPPER "${library}" name)
  if(PHOENIX_HAS_${name})
    list(APPEND optional_libraries ${library})
  endif()
endforeach()
configure_package_config_file("${PROJECT_SOURCE_DIR}/cmake/phoenix-config.cmake.in"
  "${PROJECT_BINARY_DIR}/phoenix-config.cmake" INSTALL_DESTINATION "${package_dir}")
write_basic_package_version_file("${PROJECT_BINARY_DIR}/phoenix-config-version.cmake" COMPATIBILITY SameMajorVersion)
install(FILES
  "${PROJECT_BINARY_DIR}/phoenix-config.cmake" "${PROJECT_BINARY_DIR}/phoenix-config-version.cmake"
  "${PROJECT_SOURCE_DIR}/cmake/phoenix_find_library.cmake" "${PROJECT_SOURCE_DIR}/cmake/phoenix_check_coroutines.cmake"
  "${PROJECT_SOURCE_DIR}/tests/lint/check_coroutines.py" "${PROJECT_SOURCE_DIR}/tests/lint/tree.py"
  DESTINATION "${package_dir}")

# Phoenix promises no stable ABI, so the packages have no shared libraries.
if(PROJECT_IS_TOP_LEVEL AND programs AND NOT BUILD_SHARED_LIBS)
  include(phoenix_packages)
endif()
