foreach(model IN ITEMS garbage_collection absence retirement shard_moves holders cluster_time watermarks)
  phoenix_command_test(models/${model} "${Python3_EXECUTABLE}" -B "${CMAKE_CURRENT_SOURCE_DIR}/${model}.py")
endforeach()
set_directory_properties(PROPERTIES LABELS static)
