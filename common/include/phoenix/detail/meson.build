# Meson writes a generated file into the folder that corresponds to its meson.build. See common/library_facts.cpp.
facts_probe = static_library('phoenix_facts', files('../../../library_facts.cpp'), include_directories: '../..',
  cpp_args: '-fno-lto', override_options: 'unity=off')
library_facts = custom_target(output: 'library_facts.hpp', input: facts_probe.extract_all_objects(recursive: false),
  command: ['grep', '-a', '^#define PHOENIX_LIBRARY_', '@INPUT@'], capture: true,
  install: true, install_dir: get_option('includedir') / 'phoenix/detail')
