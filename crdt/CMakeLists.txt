phoenix_library(crdt src)
phoenix_precompile_standard_headers(phoenix_crdt map set tuple variant)
target_link_libraries(phoenix_crdt PUBLIC Boost::headers PRIVATE $<BUILD_INTERFACE:phoenix_xxhash>)
# If a parent project builds Boost from its sources, Boost::headers is empty, and each part has its own target.
foreach(part IN ITEMS container pfr unordered)
  if(TARGET boost_${part})
    target_link_libraries(phoenix_crdt PUBLIC $<BUILD_INTERFACE:Boost::${part}>)
  endif()
endforeach()
# Linked by name, a program's older xxHash could replace ours, and give other hashes than the peers compute.
# A call into the library would also cost as much as hashing a short key.
target_compile_definitions(phoenix_crdt PRIVATE XXH_INLINE_ALL)
# At -Og, g++ refuses the forced inlining in xxHash 0.8.3 (tests/findings/xxhash-inlined-fails-at-og.sh).
string(TOUPPER "${CMAKE_BUILD_TYPE}" build_type)
if("${CMAKE_CXX_FLAGS} ${CMAKE_CXX_FLAGS_${build_type}}" MATCHES "-Og")
  target_compile_definitions(phoenix_crdt PRIVATE XXH_NO_INLINE_HINTS=1)
endif()
