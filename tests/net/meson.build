net_test_sources = []
foreach source : fs.read('sources.txt').strip().split('\n')
  if source != 'boost_asio_test.cpp'
    net_test_sources += source
  endif
endforeach

# A unity build must not combine Boost.Asio with standalone Asio.
boost_asio_test = static_library('boost_asio_test', 'boost_asio_test.cpp', dependencies: [phoenix_net_dep, boost_test])
phoenix_tests_net = executable('phoenix_tests_net', net_test_sources, link_whole: boost_asio_test,
  dependencies: [phoenix_tls_dep, phoenix_net_sim_dep, asio, libssl, libcrypto, boost_test], cpp_pch: 'pch/precompiled.hpp')
test('net', phoenix_tests_net, args: ['--report_level=short', '--color_output=no'], env: test_environment, timeout: 600)
