# Finds ncurses and defines the target ncurses::ncurses.
find_path(NCURSES_INCLUDE_DIR ncurses.h)
find_library(NCURSES_LIBRARY ncurses)
find_library(NCURSES_TINFO_LIBRARY tinfo)
mark_as_advanced(NCURSES_INCLUDE_DIR NCURSES_LIBRARY NCURSES_TINFO_LIBRARY)
include(FindPackageHandleStandardArgs)
find_package_handle_standard_args(Ncurses
  REQUIRED_VARS NCURSES_LIBRARY NCURSES_INCLUDE_DIR
  REASON_FAILURE_MESSAGE "install libncurses-dev (scripts/install-dependencies does), or set PHOENIX_NCURSES=OFF")
if(Ncurses_FOUND AND NOT TARGET ncurses::ncurses)
  add_library(ncurses::ncurses INTERFACE IMPORTED)
  target_include_directories(ncurses::ncurses INTERFACE "${NCURSES_INCLUDE_DIR}")
  # Some distributions keep the terminfo functions in a library of their own.
  target_link_libraries(ncurses::ncurses INTERFACE "${NCURSES_LIBRARY}"
    "$<$<BOOL:${NCURSES_TINFO_LIBRARY}>:${NCURSES_TINFO_LIBRARY}>")
endif()
