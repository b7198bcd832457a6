rapidcheck = declare_dependency(
  dependencies: cxx.find_library('rapidcheck', has_headers: 'rapidcheck.h', required: true))
phoenix_tests_crdt = executable('phoenix_tests_crdt', fs.read('sources.txt').strip().split('\n'),
  dependencies: [phoenix_crdt_dep, boost_test, rapidcheck], cpp_pch: 'pch/precompiled.hpp',
  # These sources are slow to compile, so a unity build combines fewer of them.
  override_options: ['unity_size=13'])
# The suites are split into four tests that run in parallel. The last test runs all remaining suites. It takes
# longest, so it starts first.
foreach name, suites : {'laws': ['laws_*'], 'or': ['or_*'], 'sequence': ['sequence_*'],
                        'others': ['!laws_*', '!or_*', '!sequence_*']}
  test('crdt-' + name, phoenix_tests_crdt,
    args: ['--report_level=short', '--color_output=no', '--run_test=' + ':'.join(suites)],
    env: test_environment, timeout: 1200, priority: name == 'others' ? 1 : 0)
endforeach
