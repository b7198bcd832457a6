# Each file in basics/sources.txt becomes a program of the same name.
example_programs = {}
foreach source : fs.read('basics/sources.txt').strip().split('\n')
  if source != ''
    example_programs += {fs.stem(source): executable(fs.stem(source), 'basics' / source,
      dependencies: [phoenix_replication_dep, phoenix_sim_runner_dep, phoenix_tls_dep, asio])}
  endif
endforeach
subdir('peer')
subdir('tools/resp_client')
subdir('tools/bench')
subdir('tools/admin')
subdir('python')
subdir('basics/http')
# A manual page is made from the program's --help, so the program must run on this machine.
if not meson.is_cross_build()
  foreach program : [phoenix_peer, phoenix_bench, phoenix_admin]
    custom_target(output: program.name() + '.1.gz', command: [python, files('../scripts/manual-page'), program, '@OUTPUT@'],
      install: true, install_dir: get_option('mandir') / 'man1')
  endforeach
endif
