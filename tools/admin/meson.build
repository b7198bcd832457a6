phoenix_admin = executable('phoenix-admin', fs.read('sources.txt').strip().split('\n'),
  dependencies: [tool_resp_dep, headers['CLI11']],
  install: true, install_rpath: program_rpath)
