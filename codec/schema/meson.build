# flatc generates a header from each schema. Only codec includes these headers.
generator = files('generate.py')
generator_inputs = files('fbs.py', 'phoenix.fbs')
schema_files = []
accessors = []
foreach schema : run_command(python, '-B', generator, '--schemas', check: true).stdout().split()
  schema_files += files(schema + '.fbs')
  accessors += schema + '_generated.h'
endforeach
codec_schema = custom_target('codec_schema', input: schema_files, output: accessors,
  command: [flatc, '--cpp', '--scoped-enums', '--reflect-names', '-o', '@OUTDIR@', '@INPUT@'])
install_data(schema_files, 'phoenix.fbs', install_dir: get_option('datadir') / 'phoenix/schema')
codec_schema_dep = declare_dependency(sources: codec_schema,
  include_directories: include_directories('.', is_system: true))
