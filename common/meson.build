phoenix_common = library('phoenix_common', 'src/fmt.cpp', 'src/hash_seed.cpp', dependencies: headers['fmt'],
  version: meson.project_version(), soversion: soversion,
  install: true, install_rpath: library_rpath)
phoenix_common_dep = declare_dependency(link_with: phoenix_common, dependencies: headers['fmt'])
