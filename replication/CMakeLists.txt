phoenix_library(replication)
phoenix_precompile_standard_headers(phoenix_replication coroutine deque
  boost/container/small_vector.hpp boost/container/string.hpp boost/unordered/unordered_flat_map.hpp map set tuple variant)
target_link_libraries(phoenix_replication PUBLIC phoenix_net phoenix_tls phoenix_codec phoenix_crdt PRIVATE OpenSSL::Crypto)
