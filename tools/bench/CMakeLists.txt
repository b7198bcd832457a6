# All sources except phoenix_bench.cpp form a library, which the tests link, too.
phoenix_sources(sources)
list(REMOVE_ITEM sources phoenix_bench.cpp)
add_library(tool_bench STATIC ${sources})
phoenix_embed_page(tool_bench report/page page.css page.html words.js model.js drawing.js latency.js course.js nodes.js
  sweep.js controls.js)
target_include_directories(tool_bench PUBLIC "${PROJECT_SOURCE_DIR}/tools")
target_link_libraries(tool_bench PUBLIC phoenix::replication tool_resp_client Boost::headers
  PRIVATE phoenix_warnings tool_resp phoenix_cli11)
set_source_files_properties(json.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
add_executable(phoenix-bench phoenix_bench.cpp)
target_link_libraries(phoenix-bench PRIVATE phoenix_warnings tool_bench)
