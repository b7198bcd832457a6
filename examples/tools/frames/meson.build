phoenix_frames = executable('phoenix-frames', 'phoenix_frames.cpp', dependencies: example_resp_dep, install: true)
