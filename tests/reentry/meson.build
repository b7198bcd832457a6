phoenix_tests_reentry = executable('phoenix_tests_reentry', fs.read('sources.txt').strip().split('\n'),
  '../support/test_cluster.cpp', dependencies: [phoenix_net_sim_dep, phoenix_daemon_dep, boost_test])
test('reentry', phoenix_tests_reentry, args: ['--report_level=short', '--color_output=no'],
  env: test_environment, timeout: 300)
