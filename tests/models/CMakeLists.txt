foreach(model IN ITEMS founding watermarks restarts guests retirement holders cluster_time)
  phoenix_command_test(models/${model} "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/${model}.py")
endforeach()
set_directory_properties(PROPERTIES LABELS static)
