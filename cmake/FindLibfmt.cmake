# Finds fmt and defines the target libfmt::libfmt. The name fmt::fmt is left to services, which may have another version.
find_path(LIBFMT_INCLUDE_DIR fmt/format.h)
find_library(LIBFMT_LIBRARY fmt)
mark_as_advanced(LIBFMT_INCLUDE_DIR LIBFMT_LIBRARY)
include(FindPackageHandleStandardArgs)
find_package_handle_standard_args(Libfmt
  REQUIRED_VARS LIBFMT_LIBRARY LIBFMT_INCLUDE_DIR
  REASON_FAILURE_MESSAGE "install libfmt-dev (scripts/install-dependencies does)")
if(Libfmt_FOUND AND NOT TARGET libfmt::libfmt)
  add_library(libfmt::libfmt UNKNOWN IMPORTED)
  set_target_properties(libfmt::libfmt PROPERTIES
    IMPORTED_LOCATION "${LIBFMT_LIBRARY}" INTERFACE_INCLUDE_DIRECTORIES "${LIBFMT_INCLUDE_DIR}")
endif()
