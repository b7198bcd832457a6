crdt_sources = []
foreach source : fs.read('src/sources.txt').split()
  crdt_sources += 'src' / source
endforeach
phoenix_crdt = library('phoenix_crdt', crdt_sources,
  dependencies: [own_private, boost_headers, xxhash],
  version: meson.project_version(), soversion: soversion,
  install: true, install_rpath: library_rpath)
phoenix_crdt_dep = declare_dependency(link_with: phoenix_crdt, dependencies: [own_public, boost_headers])
