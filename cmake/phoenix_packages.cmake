# Lets `cpack` make two Debian packages: phoenix-peer of the component `programs`, and libphoenix-dev of `development`.

# These files name absolute paths, so only the package has them.
install(FILES examples/deploy/phoenix-peer.service DESTINATION /lib/systemd/system COMPONENT programs EXCLUDE_FROM_ALL)
install(FILES examples/deploy/peer.toml DESTINATION /etc/phoenix COMPONENT programs EXCLUDE_FROM_ALL)
install(FILES LICENSE DESTINATION share/doc/phoenix-peer RENAME copyright COMPONENT programs EXCLUDE_FROM_ALL)
install(FILES LICENSE DESTINATION share/doc/libphoenix-dev RENAME copyright COMPONENT development EXCLUDE_FROM_ALL)

set(CPACK_GENERATOR DEB)
set(CPACK_VERBATIM_VARIABLES ON)
set(CPACK_STRIP_FILES ON)
set(CPACK_PACKAGE_CONTACT "The Phoenix maintainers" CACHE STRING "The maintainer of the Debian packages")
set(CPACK_RESOURCE_FILE_LICENSE "${PROJECT_SOURCE_DIR}/LICENSE")
set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_COMPONENTS_ALL programs development)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)

set(CPACK_DEBIAN_PROGRAMS_PACKAGE_NAME phoenix-peer)
set(CPACK_DEBIAN_PROGRAMS_PACKAGE_SECTION database)
set(CPACK_DEBIAN_PROGRAMS_DESCRIPTION "A replicated node for Redis clients, and the tools that operate and measure it.")
set(CPACK_DEBIAN_PROGRAMS_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PROGRAMS_PACKAGE_SUGGESTS redis-tools)
# An upgrade keeps the operator's version of the files in this list.
file(CONFIGURE OUTPUT debian/conffiles CONTENT "/etc/phoenix/peer.toml\n")
set(CPACK_DEBIAN_PROGRAMS_PACKAGE_CONTROL_EXTRA "${PROJECT_BINARY_DIR}/debian/conffiles")

set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_NAME libphoenix-dev)
set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_SECTION libdevel)
set(CPACK_DEBIAN_DEVELOPMENT_DESCRIPTION "Headers and static libraries for C++20, with files for CMake and pkg-config.")
set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_SUGGESTS "libasio-dev, python3")
set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_DEPENDS
  "libboost-dev (>= 1.81) | libboost1.81-dev, libfmt-dev, libssl-dev (>= 3.0), libxxhash-dev, zlib1g-dev")
foreach(library IN ITEMS uring lz4 snappy zstd)
  string(TOUPPER "${library}" name)
  if(PHOENIX_HAS_${name})
    string(APPEND CPACK_DEBIAN_DEVELOPMENT_PACKAGE_DEPENDS ", lib${library}-dev")
  endif()
endforeach()

include(CPack)
