phoenix_tests_guides = executable('phoenix_tests_guides', fs.read('sources.txt').strip().split('\n'),
  dependencies: [phoenix_net_sim_dep, phoenix_daemon_dep, boost_test])
test('guides', phoenix_tests_guides, args: ['--report_level=short', '--color_output=no'],
  env: test_environment, timeout: 300)
