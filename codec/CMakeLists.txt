# From each schema, flatc generates accessors, which only codec includes. schema/generate.py generates the messages.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
file(GLOB schemas CONFIGURE_DEPENDS schema/*.fbs)
set(generator "${CMAKE_CURRENT_SOURCE_DIR}/schema/generate.py")
set(folder "${CMAKE_CURRENT_BINARY_DIR}/include/phoenix/codec/detail/generated")
execute_process(COMMAND "${Python3_EXECUTABLE}" "${generator}" --list OUTPUT_VARIABLE messages COMMAND_ERROR_IS_FATAL ANY)
string(REGEX MATCHALL "[^\n]+" messages "${messages}")
list(TRANSFORM messages PREPEND "${folder}/")
set(accessors ${schemas})
list(TRANSFORM accessors REPLACE ".*/(.*)\\.fbs" "${CMAKE_CURRENT_BINARY_DIR}/schema/\\1_generated.h")
add_custom_command(OUTPUT ${accessors} ${messages} VERBATIM
  COMMAND "${FLATC_EXECUTABLE}" --cpp --scoped-enums --reflect-names -o "${CMAKE_CURRENT_BINARY_DIR}/schema" ${schemas}
  COMMAND "${Python3_EXECUTABLE}" "${generator}" "${folder}"
  DEPENDS ${schemas} "${generator}" schema/fbs.py
  COMMENT "Compiling the schemas")

phoenix_library(codec src)
target_sources(phoenix_codec PRIVATE ${accessors} ${messages})
target_include_directories(phoenix_codec PUBLIC "$<BUILD_INTERFACE:${CMAKE_CURRENT_BINARY_DIR}/include>")
target_include_directories(phoenix_codec SYSTEM PRIVATE "${CMAKE_CURRENT_BINARY_DIR}/schema")
# In its usual namespace, the linker would merge this copy of FlatBuffers with the program's, whatever their versions.
target_compile_definitions(phoenix_codec PRIVATE flatbuffers=phoenix_flatbuffers)
target_link_libraries(phoenix_codec PRIVATE $<BUILD_INTERFACE:phoenix_flatbuffers> ZLIB::ZLIB)
foreach(method IN ITEMS lz4 snappy zstd)
  string(TOUPPER "${method}" name)
  if(PHOENIX_HAS_${name})
    target_link_libraries(phoenix_codec PRIVATE phoenix_external::${method})
  endif()
endforeach()
