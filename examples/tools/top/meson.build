phoenix_top = executable('phoenix-top', fs.read('sources.txt').strip().split('\n'),
  cpp_args: '-DPHOENIX_HAS_NCURSES=' + (get_option('ncurses') ? '1' : '0'),
  dependencies: [example_resp_client_dep, dependency('CLI11'), get_option('ncurses') ? dependency('ncurses') : []],
  install: true, install_rpath: program_rpath)
