# flatc generates a header from each schema. Only codec includes these headers.
table_includes = ''
table_rows = ''
codec_schema = []
foreach schema : ['session', 'delta', 'membership', 'repair', 'raft', 'state', 'trace', 'keyspace', 'presence', 'pubsub', 'cache', 'client', 'rpc', 'recording']
  codec_schema += custom_target('codec_schema_' + schema,
    input: schema + '.fbs', output: schema + '_generated.h',
    command: [flatc, '--cpp', '--scoped-enums', '--reflect-names', '-o', '@OUTDIR@', '@INPUT@'])
  table_includes += '#include <@0@_generated.h>\n'.format(schema)
  foreach line : fs.read(schema + '.fbs').split('\n')
    if line.startswith('table ')
      table_rows += '{"@0@", @0@TypeTable},\n'.format(line.split()[1])
    endif
  endforeach
  install_data(schema + '.fbs', install_dir: get_option('datadir') / 'phoenix/schema')
endforeach
install_data('phoenix.fbs', install_dir: get_option('datadir') / 'phoenix/schema')
configure_file(input: 'message_tables.h.in', output: 'message_tables.h',
  configuration: {'table_includes': table_includes, 'table_rows': table_rows})
codec_schema_dep = declare_dependency(sources: codec_schema,
  include_directories: include_directories('.', is_system: true))
