# Finds the headers of toml++ and defines the target tomlplusplus::headers. Debian's own CMake package would link a
# shared library, which works with neither libc++ nor a cross-compiler.
find_path(TOMLPLUSPLUS_INCLUDE_DIR toml++/toml.h)
mark_as_advanced(TOMLPLUSPLUS_INCLUDE_DIR)
include(FindPackageHandleStandardArgs)
find_package_handle_standard_args(Tomlplusplus
  REQUIRED_VARS TOMLPLUSPLUS_INCLUDE_DIR
  REASON_FAILURE_MESSAGE "install libtomlplusplus-dev (scripts/install-dependencies does)")
if(Tomlplusplus_FOUND AND NOT TARGET tomlplusplus::headers)
  add_library(tomlplusplus::headers INTERFACE IMPORTED)
  target_include_directories(tomlplusplus::headers INTERFACE "${TOMLPLUSPLUS_INCLUDE_DIR}")
endif()
