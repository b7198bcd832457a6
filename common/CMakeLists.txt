phoenix_library(common src)
target_link_libraries(phoenix_common PUBLIC $<BUILD_INTERFACE:phoenix_fmt>)
