crdt_sources = []
foreach source : fs.read('src/sources.txt').split()
  crdt_sources += 'src' / source
endforeach
phoenix_crdt = library('phoenix_crdt', crdt_sources,
  dependencies: [own_private, boost_headers, headers['libxxhash']],
  # See CMakeLists.txt.
  cpp_args: ['-DXXH_INLINE_ALL'] + (get_option('optimization') == 'g' ? ['-DXXH_NO_INLINE_HINTS=1'] : []),
  version: meson.project_version(), soversion: soversion, override_options: batches,
  install: true, install_rpath: library_rpath)
phoenix_crdt_dep = declare_dependency(link_with: phoenix_crdt, dependencies: [own_public, boost_headers])
