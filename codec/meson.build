subdir('schema')
subdir('include/phoenix/codec/detail/generated')
codec_sources = [codec_messages]
foreach source : fs.read('src/sources.txt').split()
  codec_sources += 'src' / source
endforeach
phoenix_codec = library('phoenix_codec', codec_sources,
  dependencies: [own_private, codec_schema_dep, headers['flatbuffers'], compression_libraries],
  # In its usual namespace, the linker would merge this copy of FlatBuffers with the program's, whatever their versions.
  cpp_args: '-Dflatbuffers=phoenix_flatbuffers',
  version: meson.project_version(), soversion: soversion, override_options: batches,
  install: true, install_rpath: library_rpath)
phoenix_codec_dep = declare_dependency(link_with: phoenix_codec, sources: codec_headers, dependencies: own_public)
