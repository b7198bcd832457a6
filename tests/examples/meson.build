backend_header = custom_target('backend_header', input: 'backend.fbs', output: 'backend_generated.h',
  command: [flatc, '--cpp', '-o', '@OUTDIR@', '@INPUT@'])
backend_module = custom_target('backend_module', input: 'backend.fbs', output: 'backend_generated.py',
  command: [flatc, '--python', '--gen-object-api', '--gen-onefile', '-o', '@OUTDIR@', '@INPUT@'])
python_node = executable('python_node', 'python_node.cpp', backend_header,
  dependencies: [phoenix_replication_dep, headers['flatbuffers']])
foreach judge : ['python_peer', 'python_types', 'python_keys']
  test('examples/' + judge, python, args: ['-B', files(judge + '.py'), phoenix_peer, '--short'], timeout: 300,
    suite: 'peers', depends: [python_schema, python_node, backend_module, example_programs['hits'], example_programs['rpc']])
endforeach
test('examples/quoted_examples', python, args: ['-B', files('quoted_examples.py'), example_programs['hits']],
  timeout: 300, suite: 'peers', depends: [example_programs['rpc'], example_programs['embed-node'],
    example_programs['custom-state'], example_programs['echo'], example_programs['roster'], phoenix_admin])
test('examples/optional_parts', python, args: ['-B', files('optional_parts.py'), phoenix_peer, example_programs['rpc']],
  suite: 'peers')
test('examples/session_store_example', python,
  args: ['-B', files('session_store_example.py'), example_programs['session-store']], timeout: 300, suite: 'peers')
test('examples/catalog_example', python,
  args: ['-B', files('catalog_example.py'), example_programs['catalog']], timeout: 300, suite: 'peers')
test('examples/catalog_stops', python,
  args: ['-B', files('catalog_stops.py'), example_programs['catalog']], timeout: 300, suite: 'peers')
test('examples/catalog_guests', python,
  args: ['-B', files('catalog_guests.py'), example_programs['catalog'], phoenix_admin], timeout: 300, suite: 'peers')
test('examples/demo', python, args: ['-B', files('../../scripts/demo.py'), '--program', example_programs['catalog']],
  timeout: 300, suite: 'peers', depends: phoenix_admin)
if 'gateway' in example_programs
  test('examples/gateway_example', python, args: ['-B', files('gateway_example.py'), example_programs['gateway']], timeout: 300, suite: 'peers')
endif
