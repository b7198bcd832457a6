phoenix_admin = executable('phoenix-admin', fs.read('sources.txt').strip().split('\n'),
  dependencies: [example_peer_dep, example_resp_client_dep, dependency('CLI11')],
  install: true, install_rpath: program_rpath)
