# phoenix-sim, and a sample of its seeds as a test. The simulated clusters replicate a type from phoenix-peer.
phoenix_sim = executable('phoenix-sim', fs.read('sources.txt').strip().split('\n'), '../net/test_authority.cpp', '../support/test_cluster.cpp',
  cpp_args: '-DPHOENIX_SCHEMA_DIRECTORY="' + (meson.project_source_root() / 'codec/schema') + '"',
  dependencies: [private_headers, tool_resp_dep, phoenix_sim_runner_dep, libssl, libcrypto])
test('simulation', phoenix_sim, args: ['--scenario', 'delta', '--seeds', '1..20', '--twice', '--jobs', '2'],
  suite: 'simulation', env: test_environment, timeout: 600)
