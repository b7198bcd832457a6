# flatc generates a header from each schema. Only codec includes these headers.
set(schemas session delta membership repair raft state trace keyspace presence pubsub cache client rpc recording)
set(generated "")
set(table_includes "")
set(table_rows "")
foreach(schema IN LISTS schemas)
  set(header "${CMAKE_CURRENT_BINARY_DIR}/schema/${schema}_generated.h")
  add_custom_command(OUTPUT "${header}" VERBATIM
    COMMAND "${FLATC_EXECUTABLE}" --cpp --scoped-enums --reflect-names -o "${CMAKE_CURRENT_BINARY_DIR}/schema"
            "${CMAKE_CURRENT_SOURCE_DIR}/schema/${schema}.fbs"
    DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/schema/${schema}.fbs"
    COMMENT "Compiling schema ${schema}.fbs")
  list(APPEND generated "${header}")
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "schema/${schema}.fbs")
  string(APPEND table_includes "#include <${schema}_generated.h>\n")
  file(STRINGS "schema/${schema}.fbs" tables REGEX "^table ")
  list(TRANSFORM tables REPLACE "^table ([A-Za-z0-9]+).*" "{\"\\1\", \\1TypeTable},\n")
  string(APPEND table_rows ${tables})
endforeach()
configure_file(schema/message_tables.h.in schema/message_tables.h @ONLY)

phoenix_library(codec src)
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
