node_sources = []
foreach source : fs.read('src/sources.txt').split()
  node_sources += 'src' / source
endforeach
phoenix_node = library('phoenix_node', node_sources,
  cpp_args: '-Dpfr=phoenix_pfr', # see CMakeLists.txt
  dependencies: [own_private, phoenix_net_dep, phoenix_tls_dep, phoenix_codec_dep, phoenix_crdt_dep, libcrypto],
  version: meson.project_version(), soversion: soversion, override_options: batches,
  install: true, install_rpath: library_rpath)
phoenix_node_dep = declare_dependency(link_with: phoenix_node,
  dependencies: [own_public, phoenix_net_dep, phoenix_tls_dep, phoenix_codec_dep, phoenix_crdt_dep])

replication_parts = []
# A part is listed after those that it needs, and goes before them on the linker's command line.
foreach part : ['admin', 'causal', 'client', 'keyspace', 'agents', 'presence', 'pubsub', 'threads']
  part_sources = []
  foreach place : ['src' / part, 'src/services' / part, 'src/node' / part]
    foreach source : fs.exists(place) ? fs.read(place / 'sources.txt').split() : []
      part_sources += place / source
    endforeach
  endforeach
  part_library = library('phoenix_' + part, part_sources, dependencies: [own_private, phoenix_node_dep],
    cpp_args: part in ['admin', 'agents'] ? ['-Dpfr=phoenix_pfr'] : [], # see CMakeLists.txt
    link_with: part in ['agents', 'keyspace', 'pubsub'] ? replication_parts : [],
    override_options: part in ['client', 'pubsub'] ? [] : batches, # see SKIP_UNITY_BUILD_INCLUSION in CMakeLists.txt
    version: meson.project_version(), soversion: soversion,
    install: true, install_rpath: library_rpath)
  replication_parts = [part_library] + replication_parts
endforeach
# On phoenix_node_dep, Meson would repeat this flag in the pkg-config file for each path through the parts.
phoenix_replication_dep = declare_dependency(link_with: replication_parts, link_args: '-Wl,--gc-sections',
  dependencies: phoenix_node_dep)

has_daemon = has_cli11 and 'tomlplusplus' in headers
if has_daemon
  daemon_sources = [configure_file(input: 'src/daemon/page/page.cpp.in', output: 'status_page_html.cpp',
    configuration: {'page_html': fs.read('src/daemon/page/page.html')})]
  foreach source : fs.read('src/daemon/sources.txt').split()
    daemon_sources += 'src/daemon' / source
  endforeach
  phoenix_daemon = library('phoenix_daemon', daemon_sources,
    dependencies: [own_private, phoenix_replication_dep, headers['CLI11'], headers['tomlplusplus'], libcrypto, dependency('zlib')],
    version: meson.project_version(), soversion: soversion, override_options: batches,
    install: true, install_rpath: library_rpath)
  phoenix_daemon_dep = declare_dependency(link_with: phoenix_daemon, dependencies: phoenix_replication_dep)
endif
