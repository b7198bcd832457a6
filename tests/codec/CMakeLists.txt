phoenix_boost_tests(codec phoenix::codec phoenix_flatbuffers)
if(NOT PHOENIX_SANITIZE)
  phoenix_command_test(codec/schemas_only_grow
    "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/schemas_only_grow.py" --flatc "${FLATC_EXECUTABLE}")
endif()
