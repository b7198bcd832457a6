# flatc generates a header from each schema. Only codec includes these headers.
codec_schema = []
foreach schema : ['session', 'delta', 'membership', 'repair', 'raft', 'state', 'trace', 'causal', 'placement', 'presence', 'cache', 'client']
  codec_schema += custom_target('codec_schema_' + schema,
    input: schema + '.fbs', output: schema + '_generated.h',
    command: [flatc, '--cpp', '--scoped-enums', '-o', '@OUTDIR@', '@INPUT@'])
  install_data(schema + '.fbs', install_dir: get_option('datadir') / 'phoenix/schema')
endforeach
install_data('phoenix.fbs', install_dir: get_option('datadir') / 'phoenix/schema')
codec_schema_dep = declare_dependency(sources: codec_schema,
  include_directories: include_directories('.', is_system: true))
