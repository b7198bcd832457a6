# Meson puts generated files into the folder of their meson.build, so this file is where the headers are included from.
names = run_command(python, '-B', generator, '--list', check: true).stdout().split()
header_folder = get_option('includedir') / 'phoenix/codec/detail/generated'
destinations = []
foreach name : names
  destinations += name.endswith('.hpp') ? header_folder : false
endforeach
codec_messages = custom_target('codec_messages', input: generator, output: names,
  depend_files: generator_inputs + schema_files, command: [python, '-B', '@INPUT@', '@OUTDIR@'],
  install: true, install_dir: destinations)
codec_headers = []
foreach index : range(names.length())
  if names[index].endswith('.hpp')
    codec_headers += codec_messages[index]
  endif
endforeach
