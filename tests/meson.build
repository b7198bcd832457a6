test_environment = environment({'UBSAN_OPTIONS': 'print_stacktrace=1',
  'PHOENIX_SOURCE': meson.project_source_root()})
test_environment.set('TSAN_OPTIONS', 'suppressions=' + meson.current_source_dir() / 'tsan.supp')
boost_test = declare_dependency(
  # g++ warns about a conversion inside each BOOST_TEST that has a message.
  compile_args: ['-DBOOST_TEST_DYN_LINK'] + (cxx.get_id() == 'gcc' ? ['-Wno-conversion'] : []),
  dependencies: [dependency('boost', version: '>=1.81', modules: ['unit_test_framework']), private_headers,
    headers['flatbuffers']])

foreach folder : get_option('test_folders')
  if folder != 'tools/resp' or get_option('examples')
    subdir(folder)
  endif
endforeach
if get_option('examples')
  subdir('examples')
  subdir('tools/admin')
  subdir('tools/deploy')
  subdir('simulation')
endif
subdir('lint')
