# flatc generates one Python module from all schemas.
set(module "${CMAKE_CURRENT_BINARY_DIR}/phoenix_generated.py")
file(GLOB schemas "${PROJECT_SOURCE_DIR}/codec/schema/*.fbs")
add_custom_command(OUTPUT "${module}" VERBATIM
  COMMAND "${FLATC_EXECUTABLE}" --python --gen-object-api --gen-all --gen-onefile -o "${CMAKE_CURRENT_BINARY_DIR}"
          "${PROJECT_SOURCE_DIR}/codec/schema/phoenix.fbs"
  DEPENDS ${schemas}
  COMMENT "Compiling the schemas for Python")
add_custom_target(example_python ALL DEPENDS "${module}")
