phoenix_library(crdt src)
phoenix_precompile_standard_headers(phoenix_crdt map set tuple variant)
target_link_libraries(phoenix_crdt PUBLIC Boost::headers PRIVATE xxhash::xxhash)
# At -Og, g++ 12 refuses the forced inlining in the xxHash of Debian 12.
string(TOUPPER "${CMAKE_BUILD_TYPE}" build_type)
if("${CMAKE_CXX_FLAGS} ${CMAKE_CXX_FLAGS_${build_type}}" MATCHES "-Og")
  target_compile_definitions(phoenix_crdt PRIVATE XXH_NO_INLINE_HINTS=1)
endif()
