# Each file in sources.txt is a program with the name of the file.
foreach source : fs.read('sources.txt').strip().split('\n')
  if source != ''
    executable(fs.stem(source), source, dependencies: [phoenix_replication_dep, phoenix_sim_runner_dep])
  endif
endforeach
subdir('resp')
subdir('bench')
subdir('diff')
subdir('journal')
subdir('raft')
