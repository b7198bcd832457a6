phoenix_diff = executable('phoenix-diff', 'phoenix_diff.cpp', dependencies: [example_resp_dep, dependency('CLI11')],
  install: true)
