# The same tests of phoenix-peer as in CMakeLists.txt.
if is_variable('phoenix_peer')
  foreach judge : ['counters', 'partitions', 'overflow', 'throttle', 'hostile', 'operation', 'rolling', 'blocks', 'replies',
      'admin_leave', 'alerts', 'health', 'verdict', 'pods_in_order', 'systemd_unit',
      'moving_data', 'restore',
      'diagnostics', 'copy_joins_production', 'volumes_moved',
      'differences', 'traffic', 'kills', 'agreement', 'locks', 'prefixes', 'recovery', 'garbage_collection', 'metrics', 'large', 'members',
      'access', 'config_file_is_not_toml', 'arguments', 'library_block_too_large', 'consensus_keys',
      'placed_keys', 'slow_commands', 'client_memory', 'full_memory']
    test('peers/' + judge, python, args: ['-B', files(judge + '.py'), phoenix_peer, '--short'], timeout: 300,
      suite: 'peers', is_parallel: false)
  endforeach
  test('peers/tests_need_io_uring', python,
    args: ['-B', files('without_io_uring.py'), python.full_path(), '-B', files('blocks.py'), phoenix_peer, '--short'],
    timeout: 300, suite: 'peers', is_parallel: false)
  test('peers/plain_frames', python,
    args: ['-B', files('plain_frames.py'), phoenix_peer, '--short', '--flatc', flatc.full_path()], timeout: 300, suite: 'peers')
  foreach judge : ['python_peer', 'python_keys', 'stalled_clients', 'wire_small_peer_blocks_collection']
    test('peers/' + judge, python, args: ['-B', files(judge + '.py'), phoenix_peer, '--short'], timeout: 300,
      suite: 'peers', depends: [python_schema, example_programs['hello-clients'], example_programs['hits']])
  endforeach
  test('peers/quoted_examples', python, args: ['-B', files('quoted_examples.py'), example_programs['hits']],
    timeout: 300, suite: 'peers', depends: [example_programs['rpc'], example_programs['embed-node'],
      example_programs['custom-state'], example_programs['echo']])
  test('peers/optional_parts', python, args: ['-B', files('optional_parts.py'), phoenix_peer, example_programs['hits']],
    suite: 'peers')
  test('peers/session_store_example', python,
    args: ['-B', files('session_store_example.py'), example_programs['session-store']], timeout: 300, suite: 'peers')
  agent_node = executable('agent_node', 'agent_node.cpp', dependencies: phoenix_replication_dep)
  test('peers/agent_kills', python, args: ['-B', files('agent_kills.py'), agent_node, phoenix_peer, '--rounds', '3'],
    timeout: 300, suite: 'peers')
  executable('sample_frames', 'sample_frames.cpp', dependencies: phoenix_codec_dep)
  test('peers/baseline', python, args: ['-B', files('baseline.py'), phoenix_peer, '--agent-node', agent_node],
    timeout: 300, suite: 'peers', is_parallel: false)
endif
if get_option('examples') and 'gateway' in example_programs
  test('peers/gateway_example', python, args: ['-B', files('gateway_example.py'), example_programs['gateway']], timeout: 300, suite: 'peers')
endif
