# Each file in sources.txt becomes a program of the same name.
httplib = dependency('cpp-httplib', required: get_option('httplib'), include_type: 'system')
summary('httplib', httplib.found(), bool_yn: true, section: 'Optional libraries')
catalog_header = custom_target('catalog_header', input: 'peer/catalog.fbs', output: 'catalog_generated.h',
  command: [flatc, '--cpp', '--reflect-names', '-o', '@OUTDIR@', '@INPUT@'])
daemon_dependencies = {'peer/roster.cpp': [phoenix_daemon_dep],
  'peer/catalog.cpp': [phoenix_daemon_dep, headers['flatbuffers'], declare_dependency(sources: catalog_header)]}
example_programs = {}
foreach source : fs.read('sources.txt').strip().split('\n')
  is_gateway = source == 'embed/gateway.cpp'
  if httplib.found() or not is_gateway
    example_programs += {fs.stem(source): executable(fs.stem(source), source,
      dependencies: [phoenix_replication_dep, phoenix_sim_runner_dep, phoenix_tls_dep, asio, is_gateway ? httplib : [],
        source == 'own-types/bench-mine.cpp' ? phoenix_bench_dep : [], daemon_dependencies.get(source, [])])}
  endif
endforeach
subdir('python')
