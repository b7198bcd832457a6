phoenix_replication = library('phoenix_replication', fs.read('sources.txt').strip().split('\n'),
  dependencies: [phoenix_options, phoenix_net_dep, phoenix_tls_dep, phoenix_codec_dep, phoenix_crdt_dep, libcrypto],
  version: meson.project_version(), soversion: soversion,
  install: true)
phoenix_replication_dep = declare_dependency(link_with: phoenix_replication,
  dependencies: [phoenix_options, phoenix_net_dep, phoenix_tls_dep, phoenix_codec_dep, phoenix_crdt_dep])
