# Unlike phoenix::net, this library needs OpenSSL.
phoenix_library(tls .)
target_link_libraries(phoenix_tls PUBLIC phoenix_net PRIVATE OpenSSL::SSL OpenSSL::Crypto)
