# Unlike phoenix::net, this library needs OpenSSL.
phoenix_library(tls .)
phoenix_optimize(phoenix_tls Os context credentials defects error openssl options pem setup)
target_link_libraries(phoenix_tls PUBLIC phoenix_net PRIVATE OpenSSL::SSL OpenSSL::Crypto)
