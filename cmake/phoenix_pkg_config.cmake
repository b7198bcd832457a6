# Installs a pkg-config file for each library, under the same name as Meson does.

# phoenix_install_pkg_config(TARGET): the file is relative to its own folder, so the installation can be moved.
function(phoenix_install_pkg_config target)
  # The pkg-config module or the linker flag of each dependency. Some builds of Snappy have no module.
  set(names
    OpenSSL::SSL openssl OpenSSL::Crypto libcrypto ZLIB::ZLIB zlib phoenix_external::uring liburing
    phoenix_external::lz4 liblz4 phoenix_external::zstd libzstd phoenix_external::snappy -lsnappy
    resolv -lresolv Threads::Threads -pthread)
  get_target_property(type ${target} TYPE)
  get_target_property(dependencies ${target} INTERFACE_LINK_LIBRARIES)
  # The private dependencies of a static library must be linked, too.
  list(TRANSFORM dependencies REPLACE "^\\$<LINK_ONLY:(.*)>$" "\\1")
  list(FILTER dependencies EXCLUDE REGEX "^(\\$<BUILD_INTERFACE:|::@|phoenix_options$)")

  set(requires "")
  set(libs "")
  set(cflags "-I\${includedir}")
  if(NOT type STREQUAL "INTERFACE_LIBRARY")
    set(libs "-L\${libdir} -l${target}")
  endif()
  get_target_property(link_options ${target} INTERFACE_LINK_OPTIONS)
  if(link_options)
    list(TRANSFORM link_options REPLACE "^LINKER:" " -Wl,")
    string(APPEND libs ${link_options})
  endif()
  foreach(dependency IN LISTS dependencies)
    list(FIND names "${dependency}" index)
    if(dependency MATCHES "^phoenix_[a-z_]+$")
      string(APPEND requires " ${dependency}")
    elseif(dependency STREQUAL "Boost::headers")
      get_target_property(folders Boost::headers INTERFACE_INCLUDE_DIRECTORIES)
      list(REMOVE_ITEM folders ${CMAKE_CXX_IMPLICIT_INCLUDE_DIRECTORIES})
      list(TRANSFORM folders PREPEND " -I")
      string(APPEND cflags ${folders})
    elseif(index EQUAL -1)
      message(FATAL_ERROR "expected a pkg-config name for ${dependency} in ${CMAKE_CURRENT_FUNCTION_LIST_FILE}")
    else()
      math(EXPR index "${index} + 1")
      list(GET names ${index} name)
      if(name MATCHES "^-")
        string(APPEND libs " ${name}")
      else()
        string(APPEND requires " ${name}")
      endif()
    endif()
  endforeach()

  cmake_path(RELATIVE_PATH CMAKE_INSTALL_FULL_INCLUDEDIR BASE_DIRECTORY "${CMAKE_INSTALL_FULL_LIBDIR}"
    OUTPUT_VARIABLE includedir)
  set(file "${PROJECT_BINARY_DIR}/pkgconfig/${target}.pc")
  configure_file("${CMAKE_CURRENT_FUNCTION_LIST_DIR}/phoenix.pc.in" "${file}" @ONLY)
  install(FILES "${file}" DESTINATION "${CMAKE_INSTALL_LIBDIR}/pkgconfig")
endfunction()
