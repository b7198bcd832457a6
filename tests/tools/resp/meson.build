phoenix_tests_resp = executable('phoenix_tests_resp', fs.read('sources.txt').strip().split('\n'),
  '../../net/test_authority.cpp', '../../support/test_cluster.cpp', dependencies: [phoenix_net_sim_dep, tool_resp_dep, libssl, libcrypto, boost_test])
test('resp', phoenix_tests_resp, args: ['--report_level=short', '--color_output=no'], env: test_environment,
  timeout: 600)

subdir('helpers')
foreach judge : ['counters', 'partitions', 'overflow', 'throttle', 'hostile', 'operation', 'rolling', 'blocks',
    'replies', 'health', 'moving_data', 'restore', 'diagnostics', 'copy_joins_production', 'volumes_moved', 'kills',
    'agreement', 'locks', 'prefixes', 'garbage_collection', 'metrics', 'large', 'members', 'access',
    'config_file_is_not_toml', 'arguments', 'library_block_too_large', 'consensus_keys', 'placed_keys', 'slow_commands',
    'client_memory', 'full_memory', 'absences']
  test('tools/resp/' + judge, python, args: ['-B', files(judge + '.py'), phoenix_peer, '--short'], timeout: 300,
    suite: 'peers', is_parallel: false)
endforeach
test('tools/resp/tests_need_io_uring', python,
  args: ['-B', files('../../support/without_io_uring.py'), python.full_path(), '-B', files('blocks.py'), phoenix_peer, '--short'],
  timeout: 300, suite: 'peers', is_parallel: false)
test('tools/resp/plain_frames', python,
  args: ['-B', files('plain_frames.py'), phoenix_peer, '--short', '--flatc', flatc.full_path()], timeout: 300, suite: 'peers')
foreach judge : ['stalled_clients', 'wire_small_peer_blocks_collection']
  test('tools/resp/' + judge, python, args: ['-B', files(judge + '.py'), phoenix_peer, '--short'], timeout: 300,
    suite: 'peers', depends: python_schema)
endforeach
test('tools/resp/agent_kills', python, args: ['-B', files('agent_kills.py'), agent_node, phoenix_peer, '--rounds', '3'],
  timeout: 300, suite: 'peers')
foreach name, flags : {'broken_link': [], 'broken_link_tls': ['--tls']}
  test('tools/resp/' + name, python,
    args: ['-B', files('broken_link.py'), phoenix_peer, '--agent-node', agent_node, '--short'] + flags, timeout: 300,
    suite: 'peers', is_parallel: false)
endforeach
test('tools/resp/baseline', python, args: ['-B', files('baseline.py'), phoenix_peer, '--agent-node', agent_node],
  timeout: 300, suite: 'peers', is_parallel: false)
