# Each file in basics/sources.txt becomes a program of the same name.
example_programs = {}
foreach source : fs.read('basics/sources.txt').strip().split('\n')
  if source != ''
    example_programs += {fs.stem(source): executable(fs.stem(source), 'basics' / source,
      dependencies: [phoenix_replication_dep, phoenix_sim_runner_dep, phoenix_tls_dep, asio])}
  endif
endforeach
subdir('python')
subdir('basics/http')
