tool_headers = include_directories('.', '../replication/src')
subdir('resp')
subdir('resp/client')
subdir('bench')
subdir('admin')
# A manual page is made from the program's --help, so the program must run on this machine.
if not meson.is_cross_build()
  foreach program : [phoenix_peer, phoenix_bench, phoenix_admin]
    custom_target(output: program.name() + '.1.gz', command: [python, files('../scripts/manual-page'), program, '@OUTPUT@'],
      install: true, install_dir: get_option('mandir') / 'man1')
  endforeach
endif
