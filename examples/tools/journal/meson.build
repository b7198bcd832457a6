phoenix_journal = executable('phoenix-journal', 'phoenix_journal.cpp', dependencies: [phoenix_replication_dep, dependency('CLI11')],
  include_directories: include_directories('../..'), install: true)
