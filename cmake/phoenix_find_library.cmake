# Finds an optional library, both for the build and for the installed package.

# phoenix_find_library(NAME): defines the target phoenix_external::NAME if the library is found. A target that the
# project already has comes first, then the library's CMake package, and then pkg-config.
function(phoenix_find_library name)
  # For each library: its CMake package, its pkg-config module, and the names that package managers give its target.
  set(uring liburing liburing liburing::liburing)
  set(lz4 lz4 liblz4 lz4::lz4 LZ4::lz4 LZ4::lz4_shared LZ4::lz4_static lz4_shared lz4_static)
  set(snappy Snappy snappy Snappy::snappy snappy)
  set(zstd zstd libzstd zstd::libzstd zstd::libzstd_shared zstd::libzstd_static libzstd_shared libzstd_static)
  set(httplib httplib cpp-httplib httplib::httplib)
  set(targets ${${name}})
  list(POP_FRONT targets package module)

  phoenix_find_target(found ${package} ${targets})
  if(NOT found)
    find_package(PkgConfig QUIET)
    if(PKG_CONFIG_FOUND)
      pkg_check_modules(phoenix_${name} QUIET IMPORTED_TARGET ${module})
    endif()
    set(found PkgConfig::phoenix_${name})
  endif()
  if(TARGET ${found} AND NOT TARGET phoenix_external::${name})
    add_library(phoenix_external::${name} INTERFACE IMPORTED)
    target_link_libraries(phoenix_external::${name} INTERFACE ${found})
  endif()
endfunction()

# phoenix_find_target(OUT PACKAGE TARGET...): sets OUT to the first of the targets that exists, or to nothing. Loads the
# CMake package only if none exists yet. CONFIG avoids the project's Find modules, whose targets have other names.
function(phoenix_find_target out package)
  set(${out} "" PARENT_SCOPE)
  foreach(loads IN ITEMS FALSE TRUE)
    if(loads)
      find_package(${package} CONFIG QUIET)
    endif()
    foreach(target IN LISTS ARGN)
      if(TARGET ${target})
        set(${out} ${target} PARENT_SCOPE)
        return()
      endif()
    endforeach()
  endforeach()
endfunction()
