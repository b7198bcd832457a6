phoenix_raft = executable('phoenix-raft', fs.read('sources.txt').strip().split('\n'), dependencies: phoenix_replication_dep,
  install: true)
