subdir('schema')
phoenix_codec = library('phoenix_codec', fs.read('sources.txt').strip().split('\n'),
  dependencies: [phoenix_options, codec_schema_dep, compression_libraries],
  # In its usual namespace, the linker would merge this copy of FlatBuffers with the program's, whatever their versions.
  cpp_args: '-Dflatbuffers=phoenix_flatbuffers',
  version: meson.project_version(), soversion: soversion,
  install: true)
phoenix_codec_dep = declare_dependency(link_with: phoenix_codec, dependencies: phoenix_options)
