phoenix_tests_replication = executable('phoenix_tests_replication', fs.read('sources.txt').strip().split('\n'), '../net/exception_count.cpp', '../net/test_authority.cpp', '../support/test_cluster.cpp',
  dependencies: [phoenix_net_sim_dep, phoenix_daemon_dep, boost_test, libssl, libcrypto, dependency('zlib')], cpp_pch: 'pch/precompiled.hpp')
test('replication', phoenix_tests_replication, args: ['--report_level=short', '--color_output=no'],
  env: test_environment, timeout: 600)
