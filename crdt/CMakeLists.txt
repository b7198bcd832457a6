phoenix_library(crdt)
phoenix_precompile_standard_headers(phoenix_crdt map set tuple variant)
target_link_libraries(phoenix_crdt PUBLIC Boost::headers PRIVATE xxhash::xxhash)
