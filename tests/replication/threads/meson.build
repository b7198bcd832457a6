# The plugin links no library of Phoenix, since it uses those of the test program.
test_plugin = shared_library('phoenix_test_plugin', 'plugin/plugin.cpp', gnu_symbol_visibility: 'inlineshidden',
  dependencies: phoenix_replication_dep.partial_dependency(compile_args: true, includes: true),
  override_options: ['b_lundef=false'])
phoenix_tests_threads = executable('phoenix_tests_threads', fs.read('sources.txt').strip().split('\n'),
  link_with: test_plugin, dependencies: [phoenix_replication_dep, boost_test, asio])
test('threads', phoenix_tests_threads, args: ['--report_level=short', '--color_output=no'],
  env: test_environment, timeout: 300)
