phoenix_tests_resp = executable('phoenix_tests_resp', fs.read('sources.txt').strip().split('\n'),
  '../../net/test_authority.cpp', '../../support/test_cluster.cpp', dependencies: [phoenix_net_sim_dep, tool_resp_dep, libssl, libcrypto, boost_test])
test('resp', phoenix_tests_resp, args: ['--report_level=short', '--color_output=no'], env: test_environment,
  timeout: 600)
