phoenix_node = library('phoenix_node', fs.read('sources.txt').split(),
  dependencies: [phoenix_options, phoenix_net_dep, phoenix_tls_dep, phoenix_codec_dep, phoenix_crdt_dep, libcrypto],
  version: meson.project_version(), soversion: soversion,
  install: true)
phoenix_node_dep = declare_dependency(link_with: phoenix_node,
  dependencies: [phoenix_options, phoenix_net_dep, phoenix_tls_dep, phoenix_codec_dep, phoenix_crdt_dep])

replication_parts = []
foreach part : ['admin', 'causal', 'keyspace', 'agents', 'threads']
  part_sources = []
  foreach source : fs.read(part / 'sources.txt').split()
    part_sources += part / source
  endforeach
  replication_parts += library('phoenix_' + part, part_sources, dependencies: phoenix_node_dep,
    cpp_args: part == 'agents' ? ['-Dpfr=phoenix_pfr'] : [], # see CMakeLists.txt
    link_with: part == 'agents' ? replication_parts : [],
    version: meson.project_version(), soversion: soversion,
    install: true)
endforeach
phoenix_replication_dep = declare_dependency(link_with: replication_parts, dependencies: phoenix_node_dep)
install_headers(fs.read('headers.txt').split(), subdir: 'phoenix/replication', preserve_path: true)
