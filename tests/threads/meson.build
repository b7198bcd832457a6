phoenix_tests_threads = executable('phoenix_tests_threads', fs.read('sources.txt').strip().split('\n'),
  dependencies: [phoenix_replication_dep, boost_test, asio])
test('threads', phoenix_tests_threads, args: ['--report_level=short', '--color_output=no'],
  env: test_environment, timeout: 300)
