# All sources except phoenix_bench.cpp form a library, which the tests link, too.
find_package(CLI11 REQUIRED)
phoenix_sources(sources)
list(REMOVE_ITEM sources phoenix_bench.cpp)
add_library(example_bench STATIC ${sources})
phoenix_embed_page(example_bench report/page page.css page.html words.js model.js drawing.js latency.js course.js nodes.js
  sweep.js controls.js)
target_include_directories(example_bench PUBLIC "${PROJECT_SOURCE_DIR}/examples")
target_link_libraries(example_bench PUBLIC phoenix::replication example_resp_client Boost::headers
  PRIVATE phoenix_warnings example_peer CLI11::CLI11)
set_source_files_properties(json.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
add_executable(example_phoenix_bench phoenix_bench.cpp)
set_target_properties(example_phoenix_bench PROPERTIES OUTPUT_NAME phoenix-bench)
target_link_libraries(example_phoenix_bench PRIVATE phoenix_warnings example_bench)
