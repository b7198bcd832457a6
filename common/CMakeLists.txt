phoenix_library(common src)
phoenix_optimize(phoenix_common Os fmt)
target_link_libraries(phoenix_common PUBLIC $<BUILD_INTERFACE:phoenix_fmt>)
