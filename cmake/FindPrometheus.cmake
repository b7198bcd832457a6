# Finds the HTTP server of prometheus-cpp and defines the target prometheus::pull.
find_path(PROMETHEUS_INCLUDE_DIR prometheus/exposer.h)
find_library(PROMETHEUS_PULL_LIBRARY prometheus-cpp-pull)
find_library(PROMETHEUS_CORE_LIBRARY prometheus-cpp-core)
mark_as_advanced(PROMETHEUS_INCLUDE_DIR PROMETHEUS_PULL_LIBRARY PROMETHEUS_CORE_LIBRARY)
include(FindPackageHandleStandardArgs)
find_package_handle_standard_args(Prometheus
  REQUIRED_VARS PROMETHEUS_PULL_LIBRARY PROMETHEUS_CORE_LIBRARY PROMETHEUS_INCLUDE_DIR
  REASON_FAILURE_MESSAGE "install prometheus-cpp-dev (scripts/install-dependencies does), or set PHOENIX_PROMETHEUS=OFF")
if(Prometheus_FOUND AND NOT TARGET prometheus::pull)
  add_library(prometheus::pull INTERFACE IMPORTED)
  target_include_directories(prometheus::pull INTERFACE "${PROMETHEUS_INCLUDE_DIR}")
  target_link_libraries(prometheus::pull INTERFACE "${PROMETHEUS_PULL_LIBRARY}" "${PROMETHEUS_CORE_LIBRARY}")
endif()
