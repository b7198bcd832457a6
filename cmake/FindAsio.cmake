# Finds standalone Asio (headers only) and defines the target phoenix_asio, which is never passed on to users.
find_path(ASIO_INCLUDE_DIR asio.hpp)
mark_as_advanced(ASIO_INCLUDE_DIR)
include(FindPackageHandleStandardArgs)
find_package_handle_standard_args(Asio
  REQUIRED_VARS ASIO_INCLUDE_DIR
  REASON_FAILURE_MESSAGE "install libasio-dev (scripts/install-dependencies does)")
if(Asio_FOUND AND NOT TARGET phoenix_asio)
  find_package(Threads REQUIRED)
  add_library(phoenix_asio INTERFACE IMPORTED)
  target_include_directories(phoenix_asio INTERFACE "${ASIO_INCLUDE_DIR}")
  # Asio 1.22 does not detect that clang supports coroutines with libstdc++.
  target_compile_definitions(phoenix_asio INTERFACE ASIO_HAS_CO_AWAIT=1)
  target_link_libraries(phoenix_asio INTERFACE Threads::Threads)
endif()
