# The plugin links no library of Phoenix, since it uses those of the test program.
phoenix_sources(sources plugin)
add_library(phoenix_test_plugin SHARED ${sources})
target_include_directories(phoenix_test_plugin PRIVATE "$<TARGET_PROPERTY:phoenix_agents,INTERFACE_INCLUDE_DIRECTORIES>")
set_target_properties(phoenix_test_plugin PROPERTIES CXX_VISIBILITY_PRESET hidden VISIBILITY_INLINES_HIDDEN ON)
target_link_libraries(phoenix_test_plugin PRIVATE phoenix_options phoenix_warnings Boost::headers)
target_compile_options(phoenix_test_plugin PRIVATE -O0 -g0)

phoenix_boost_tests(threads phoenix_test_plugin phoenix::threads phoenix::agents phoenix::keyspace phoenix::presence
  phoenix_asio)
