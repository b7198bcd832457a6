# All sources except phoenix_peer.cpp form a library, which the program and its tests link.
peer_sources = []
foreach source : fs.read('sources.txt').strip().split('\n')
  if source != 'phoenix_peer.cpp'
    peer_sources += source
  endif
endforeach
tool_resp = static_library('tool_resp', peer_sources, include_directories: tool_headers,
  dependencies: [phoenix_common_dep, phoenix_daemon_dep, phoenix_tls_dep, libcrypto])
tool_resp_dep = declare_dependency(link_with: tool_resp, include_directories: tool_headers,
  dependencies: [phoenix_common_dep, phoenix_daemon_dep, phoenix_tls_dep])
phoenix_peer = executable('phoenix-peer', 'phoenix_peer.cpp', dependencies: tool_resp_dep,
  install: true, install_rpath: program_rpath)
