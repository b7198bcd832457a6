# flatc generates a header from each schema. Only codec includes these headers.
set(schemas session delta membership repair raft state trace causal placement presence cache client)
set(generated "")
foreach(schema IN LISTS schemas)
  set(header "${CMAKE_CURRENT_BINARY_DIR}/schema/${schema}_generated.h")
  add_custom_command(OUTPUT "${header}" VERBATIM
    COMMAND "${FLATC_EXECUTABLE}" --cpp --scoped-enums -o "${CMAKE_CURRENT_BINARY_DIR}/schema"
            "${CMAKE_CURRENT_SOURCE_DIR}/schema/${schema}.fbs"
    DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/schema/${schema}.fbs"
    COMMENT "Compiling schema ${schema}.fbs")
  list(APPEND generated "${header}")
endforeach()

phoenix_library(codec)
target_sources(phoenix_codec PRIVATE ${generated})
target_include_directories(phoenix_codec SYSTEM PRIVATE "${CMAKE_CURRENT_BINARY_DIR}/schema")
# In its usual namespace, the linker would merge this copy of FlatBuffers with the program's, whatever their versions.
target_compile_definitions(phoenix_codec PRIVATE flatbuffers=phoenix_flatbuffers)
target_link_libraries(phoenix_codec PRIVATE $<BUILD_INTERFACE:flatbuffers::headers> ZLIB::ZLIB)
foreach(method IN ITEMS lz4 snappy zstd)
  string(TOUPPER "${method}" name)
  if(PHOENIX_HAS_${name})
    target_link_libraries(phoenix_codec PRIVATE ${method}::${method})
  endif()
endforeach()
