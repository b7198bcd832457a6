phoenix_boost_tests(net phoenix::net_sim phoenix_asio)
target_link_libraries(phoenix_tests_net PRIVATE phoenix::tls OpenSSL::SSL OpenSSL::Crypto)
# In a single batch, some helpers of the conformance tests would clash with those of the TLS tests.
set_target_properties(phoenix_tests_net PROPERTIES UNITY_BUILD_BATCH_SIZE 48)
set_source_files_properties(boost_asio_test.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
if(PHOENIX_SANITIZE STREQUAL "thread")
  # Keep only the tests that start threads, and the conformance suite, in which the I/O drivers start threads.
  get_target_property(sources phoenix_tests_net SOURCES)
  foreach(source IN LISTS sources)
    file(STRINGS "${source}" starts_threads LIMIT_COUNT 1 REGEX "#include <.*thread.*>")
    if(source MATCHES "_test\\.cpp$" AND NOT source MATCHES "^conformance/" AND NOT starts_threads)
      list(REMOVE_ITEM sources "${source}")
    endif()
  endforeach()
  # TLS adds no threads. Its helpers stay, since other conformance tests use them.
  list(FILTER sources EXCLUDE REGEX "tls_(.*_)?test\\.cpp$")
  set_target_properties(phoenix_tests_net PROPERTIES SOURCES "${sources}")
endif()
