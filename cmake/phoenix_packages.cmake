# Lets `cpack` make two Debian packages: phoenix-peer of the component `programs`, and libphoenix-dev of `development`.

# These files name absolute paths, so only the package has them.
install(FILES tools/deploy/phoenix-peer.service DESTINATION /lib/systemd/system COMPONENT programs EXCLUDE_FROM_ALL)
install(FILES tools/deploy/peer.toml DESTINATION /etc/phoenix COMPONENT programs EXCLUDE_FROM_ALL)

set(CPACK_PACKAGE_CONTACT "The Phoenix maintainers <phoenix@example.org>" CACHE STRING "The maintainer of the Debian packages")

# Debian requires a copyright file and a changelog in its own format.
function(phoenix_install_debian_documents package component)
  set(changelog "${PROJECT_BINARY_DIR}/debian/${package}/changelog")
  string(TIMESTAMP now "%a, %d %b %Y %H:%M:%S +0000" UTC)
  file(WRITE "${changelog}" "${package} (${PROJECT_VERSION}) unstable; urgency=medium\n\n"
    "  * CHANGELOG.md in the sources lists the changes.\n\n -- ${CPACK_PACKAGE_CONTACT}  ${now}\n")
  install(CODE "execute_process(COMMAND gzip --best --no-name --keep --force \"${changelog}\" COMMAND_ERROR_IS_FATAL ANY)"
    COMPONENT ${component} EXCLUDE_FROM_ALL)
  install(FILES cmake/debian/copyright "${changelog}.gz" DESTINATION share/doc/${package} COMPONENT ${component} EXCLUDE_FROM_ALL)
  # These libraries are compiled in, and their licences ask for a notice. tools/deploy/Dockerfile has the same list.
  foreach(library IN ITEMS cli11 flatbuffers fmt tomlplusplus xxhash)
    set(notice /usr/share/doc/lib${library}-dev/copyright)
    install(CODE "
      if(NOT EXISTS ${notice})
        message(WARNING \"expected ${notice}: add the notice of ${library} to ${package} before you distribute it\")
      endif()" COMPONENT ${component} EXCLUDE_FROM_ALL)
    install(FILES ${notice} RENAME copyright.${library} OPTIONAL
      DESTINATION share/doc/${package} COMPONENT ${component} EXCLUDE_FROM_ALL)
  endforeach()
endfunction()
phoenix_install_debian_documents(phoenix-peer programs)
phoenix_install_debian_documents(libphoenix-dev development)

set(CPACK_GENERATOR DEB)
set(CPACK_VERBATIM_VARIABLES ON)
set(CPACK_STRIP_FILES ON)
set(CPACK_RESOURCE_FILE_LICENSE "${PROJECT_SOURCE_DIR}/LICENSE")
set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_COMPONENTS_ALL programs development)
if(NOT PHOENIX_GATEWAY)
  file(WRITE "${PROJECT_BINARY_DIR}/debian/refusal.cmake"
    "message(FATAL_ERROR \"expected the gateway for the package phoenix-peer: configure with -DPHOENIX_GATEWAY=ON\")\n")
  set(CPACK_PROJECT_CONFIG_FILE "${PROJECT_BINARY_DIR}/debian/refusal.cmake")
endif()
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)

set(CPACK_DEBIAN_PROGRAMS_PACKAGE_NAME phoenix-peer)
set(CPACK_DEBIAN_PROGRAMS_PACKAGE_SECTION database)
set(CPACK_DEBIAN_PROGRAMS_DESCRIPTION "A replicated node for Redis clients, and the tools that operate and measure it.")
set(CPACK_DEBIAN_PROGRAMS_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PROGRAMS_PACKAGE_SUGGESTS redis-tools)
set(CPACK_DEBIAN_PROGRAMS_PACKAGE_DEPENDS adduser)
if(NOT CMAKE_EXE_LINKER_FLAGS MATCHES "-static-libstdc")
  # dpkg-shlibdeps omits a library that belongs to no package, such as that of a compiler from elsewhere.
  string(APPEND CPACK_DEBIAN_PROGRAMS_PACKAGE_DEPENDS ", libstdc++6 (>= 16)")
endif()
# An upgrade keeps the operator's version of the files that conffiles lists.
set(CPACK_DEBIAN_PROGRAMS_PACKAGE_CONTROL_EXTRA conffiles postinst prerm postrm)
list(TRANSFORM CPACK_DEBIAN_PROGRAMS_PACKAGE_CONTROL_EXTRA PREPEND "${PROJECT_SOURCE_DIR}/cmake/debian/")
set(CPACK_DEBIAN_PROGRAMS_PACKAGE_CONTROL_STRICT_PERMISSION ON)

set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_NAME libphoenix-dev)
set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_SECTION libdevel)
set(CPACK_DEBIAN_DEVELOPMENT_DESCRIPTION "Headers and static libraries for C++23, with files for CMake and pkg-config.")
set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_SUGGESTS "libasio-dev, python3")
set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_DEPENDS
  "libboost-dev (>= 1.81) | libboost1.81-dev, libssl-dev (>= 3.0), pkg-config, zlib1g-dev")
foreach(library IN LISTS optional_libraries)
  string(APPEND CPACK_DEBIAN_DEVELOPMENT_PACKAGE_DEPENDS ", lib${library}-dev")
endforeach()

include(CPack)
