# Finds cpp-httplib and defines the target cpp_httplib::cpp_httplib. Debian builds it as a shared library, whose classes
# depend on the macros in its pkg-config file. That library is of no use with libc++ or a cross-compiler, hence the check.
include(CheckCXXSourceCompiles)
include(CMakePushCheckState)
include(FindPackageHandleStandardArgs)

if(NOT TARGET cpp_httplib::cpp_httplib)
  add_library(cpp_httplib::cpp_httplib INTERFACE IMPORTED)
  find_package(httplib CONFIG QUIET)
  find_package(PkgConfig QUIET)
  if(TARGET httplib::httplib)
    target_link_libraries(cpp_httplib::cpp_httplib INTERFACE httplib::httplib)
  elseif(PkgConfig_FOUND)
    pkg_check_modules(HTTPLIB QUIET IMPORTED_TARGET cpp-httplib)
    if(HTTPLIB_FOUND)
      target_link_libraries(cpp_httplib::cpp_httplib INTERFACE PkgConfig::HTTPLIB)
    endif()
  endif()
endif()
# The package may have been installed since the last attempt.
if(NOT CPP_HTTPLIB_WORKS)
  unset(CPP_HTTPLIB_WORKS CACHE)
endif()
cmake_push_check_state(RESET)
set(CMAKE_REQUIRED_LIBRARIES cpp_httplib::cpp_httplib)
check_cxx_source_compiles("#include <httplib.h>
int main() { return httplib::Server().bind_to_port(\"localhost\", 0); }" CPP_HTTPLIB_WORKS)
cmake_pop_check_state()
find_package_handle_standard_args(CppHttplib REQUIRED_VARS CPP_HTTPLIB_WORKS
  REASON_FAILURE_MESSAGE "the example gateway is left out: install libcpp-httplib-dev and pkg-config")
