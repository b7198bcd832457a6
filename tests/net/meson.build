net_test_sources = []
foreach source : fs.read('sources.txt').strip().split('\n')
  if has_uring or not source.startswith('uring/')
    net_test_sources += source
  endif
endforeach

phoenix_tests_net = executable('phoenix_tests_net', net_test_sources,
  dependencies: [phoenix_tls_dep, asio, libssl, libcrypto, boost_test], cpp_pch: 'pch/precompiled.hpp')
test('net', phoenix_tests_net, args: ['--report_level=short', '--color_output=no'], env: test_environment, timeout: 600)
