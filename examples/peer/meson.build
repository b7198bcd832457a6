# All sources except phoenix_peer.cpp form a library, which the program and its tests link.
resp_sources = []
foreach source : fs.read('sources.txt').strip().split('\n')
  if source != 'phoenix_peer.cpp'
    resp_sources += source
  endif
endforeach
prometheus = get_option('prometheus') ? dependency('prometheus-cpp-pull') : []
# Only the headers of toml++ are used: Debian's shared library works with neither libc++ nor a cross-compiler.
cxx.has_header('toml++/toml.h', required: true)
example_resp = static_library('example_resp', resp_sources,
  cpp_args: '-DPHOENIX_HAS_PROMETHEUS=' + (get_option('prometheus') ? '1' : '0'),
  dependencies: [phoenix_replication_dep, phoenix_tls_dep, libcrypto, dependency('CLI11'), prometheus])
example_resp_dep = declare_dependency(link_with: example_resp, include_directories: include_directories('..'),
  dependencies: [phoenix_replication_dep, phoenix_tls_dep])
phoenix_peer = executable('phoenix-peer', 'phoenix_peer.cpp', dependencies: example_resp_dep, install: true)
