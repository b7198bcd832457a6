phoenix_raft = executable('phoenix-raft', fs.read('sources.txt').strip().split('\n'), dependencies: example_resp_client_dep,
  install: true)
