# The installed library phoenix::bench. Its only public header is in include/.
set(PHOENIX_LIBRARY_DIR "${CMAKE_CURRENT_SOURCE_DIR}")
phoenix_library(bench .)
phoenix_embed_page(phoenix_bench report/page page.css page.html words.js model.js drawing.js latency.js course.js nodes.js
  sweep.js controls.js)
set_target_properties(phoenix_bench PROPERTIES POSITION_INDEPENDENT_CODE ON)
target_include_directories(phoenix_bench PRIVATE "${PROJECT_SOURCE_DIR}/tools" "${PROJECT_SOURCE_DIR}/replication/src")
target_link_libraries(phoenix_bench PUBLIC phoenix_replication
  PRIVATE $<BUILD_INTERFACE:Boost::headers> $<BUILD_INTERFACE:phoenix_cli11>)
set_source_files_properties(json.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
if(PHOENIX_INSTALL)
  install(DIRECTORY include/phoenix DESTINATION "${CMAKE_INSTALL_INCLUDEDIR}" COMPONENT development)
endif()

# The program's own workloads form a library, which the tests link, too.
phoenix_sources(sources program)
list(REMOVE_ITEM sources program/phoenix_bench.cpp)
add_library(tool_bench STATIC ${sources})
target_link_libraries(tool_bench PUBLIC phoenix::bench tool_resp_client Boost::headers PRIVATE phoenix_warnings)
add_executable(phoenix-bench program/phoenix_bench.cpp)
target_link_libraries(phoenix-bench PRIVATE phoenix_warnings tool_bench)
