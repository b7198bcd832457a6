# Finds Lua 5.1 compiled as C++, and defines the target lua::cxx. The usual build reports errors by longjmp, which would
# skip destructors.
find_path(LUA_CXX_INCLUDE_DIR lua5.1/lua.hpp)
find_library(LUA_CXX_LIBRARY lua5.1-c++)
mark_as_advanced(LUA_CXX_INCLUDE_DIR LUA_CXX_LIBRARY)
include(FindPackageHandleStandardArgs)
find_package_handle_standard_args(LuaCxx
  REQUIRED_VARS LUA_CXX_LIBRARY LUA_CXX_INCLUDE_DIR
  REASON_FAILURE_MESSAGE "install liblua5.1-0-dev (scripts/install-dependencies does), or set PHOENIX_LUA=OFF")
if(LuaCxx_FOUND AND NOT TARGET lua::cxx)
  add_library(lua::cxx UNKNOWN IMPORTED)
  set_target_properties(lua::cxx PROPERTIES
    IMPORTED_LOCATION "${LUA_CXX_LIBRARY}" INTERFACE_INCLUDE_DIRECTORIES "${LUA_CXX_INCLUDE_DIR}")
endif()
