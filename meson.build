# Builds the same libraries, examples and tools as CMakeLists.txt, and most of its tests, from the same sources.txt files.
project('phoenix', 'c', 'cpp',
  version: run_command('sed', '-n', 's/^#define PHOENIX_VERSION_STRING //p', files('common/include/phoenix/config.hpp'),
    check: true).stdout().strip('"\n'),
  license: 'Apache-2.0', meson_version: '>=1.0',
  default_options: ['buildtype=debugoptimized', 'warning_level=2', 'default_library=static'])

fs = import('fs')
python = import('python').find_installation('python3')
cxx = meson.get_compiler('cpp')
if cxx.version().version_compare(cxx.get_id() == 'gcc' ? '<16' : '<22')
  error('expected g++ 16 or clang 22 or newer, found', cxx.get_id(), cxx.version())
endif
if not cxx.compiles('#include <version>\n#if defined(__GLIBCXX__) && _GLIBCXX_RELEASE < 16\n#error\n#endif')
  error('expected the libstdc++ of g++ 16 or newer: pass its folder to clang with --gcc-install-dir')
endif
# In Meson 1.0, the option cpp_std has no value for C++23.
if not get_option('cpp_std').endswith('++26')
  add_project_arguments('-std=c++23', language: 'cpp')
endif
add_project_arguments(cxx.get_supported_arguments(
  '-Wshadow=local', '-Wnon-virtual-dtor', '-Wconversion', '-Wno-sign-conversion'), language: 'cpp')
if cxx.get_id() == 'gcc'
  # Without this, g++ inlines only inline functions and local ones in position-independent code.
  add_project_arguments('-fno-semantic-interposition', language: 'cpp')
  # The padding in front of the targets of jumps would be 3 % of a program's code.
  add_project_arguments('-fno-align-jumps', language: 'cpp')
endif
# With these, the linker's --gc-sections can drop single functions.
add_project_arguments('-ffunction-sections', '-fdata-sections', language: 'cpp')
# A unity build includes each source in a larger one, and g++ warns about anonymous namespaces in included files.
add_project_arguments(cxx.get_supported_arguments('-Wno-subobject-linkage'), language: 'cpp')
# A subproject cannot change the default of `unity`, so its libraries override that option.
batches = []
if meson.is_subproject() and get_option('batches') and get_option('unity') == 'off'
  batches = ['unity=on', 'unity_size=' + run_command('sed', '-n', 's/^ *set(CMAKE_UNITY_BUILD_BATCH_SIZE //p',
    files('cmake/phoenix_build.cmake'), check: true).stdout().strip(')\n')]
endif

# Phoenix compiles these libraries itself, so it takes only their include folders. Their flags belong to the project,
# since Meson would copy those of a dependency into the pkg-config files.
headers = {}
net_only = get_option('net_only')
has_programs = get_option('examples') and not meson.is_subproject() and not net_only
wanted_headers = {'asio': 'asio.hpp', 'fmt': 'fmt/format.h', 'CLI11': 'CLI/CLI.hpp'}
if not net_only
  wanted_headers += {'libxxhash': 'xxhash.h', 'flatbuffers': 'flatbuffers/flatbuffers.h', 'tomlplusplus': 'toml++/toml.h'}
endif
foreach name, header : wanted_headers
  found = dependency(name, method: 'pkg-config', required: false)
  if found.type_name() == 'internal'
    headers += {name: found.partial_dependency(includes: true).as_system()}
  elif found.found()
    add_project_arguments('-isystem' + found.get_variable('includedir'), language: 'cpp')
    headers += {name: declare_dependency()}
  elif cxx.has_header(header, required: has_programs or name not in ['CLI11', 'tomlplusplus'])
    headers += {name: declare_dependency()}
  endif
endforeach
# In their usual namespaces, the linker would merge these copies of fmt, CLI11 and toml++ with the program's.
add_project_arguments('-Dfmt=phoenix_fmt', '-DCLI=phoenix_cli', '-Dtoml=phoenix_toml', language: 'cpp')
# Asio 1.22 does not detect that clang supports coroutines with libstdc++.
add_project_arguments('-DASIO_HAS_CO_AWAIT=1', language: 'cpp')
threads = dependency('threads')
asio = declare_dependency(dependencies: [headers['asio'], threads])
libcrypto = dependency('libcrypto', version: '>=3.0')
libssl = dependency('libssl', version: '>=3.0')

optional = {}
foreach option, library : {'uring': ['liburing', 'liburing.h'], 'lz4': ['liblz4', 'lz4.h'],
    'snappy': ['snappy', 'snappy.h'], 'zstd': ['libzstd', 'zstd.h']}
  if net_only and option != 'uring'
    continue
  endif
  found = dependency(get_option(option).disabled() ? '' : library[0], required: false)
  if not found.found()
    # Some builds of Snappy have no pkg-config file.
    found = cxx.find_library(option, has_headers: library[1], required: get_option(option))
  elif found.type_name() != 'internal' and not cxx.has_header(library[1], dependencies: found, required: get_option(option))
    found = dependency('', required: false)
  endif
  optional += {option: found}
  add_project_arguments('-DPHOENIX_HAS_@0@=@1@'.format(option.to_upper(), found.found().to_int()), language: 'cpp')
  summary(option, found.found(), bool_yn: true, section: 'Optional libraries')
endforeach
liburing = optional['uring']
has_uring = liburing.found()
if not net_only
  boost_headers = dependency('boost', version: '>=1.81')
  flatc = find_program('flatc')
  compression_libraries = [dependency('zlib'), optional['lz4'], optional['snappy'], optional['zstd']]
endif

version_parts = meson.project_version().split('.')
soversion = '.'.join([version_parts[0], version_parts[1]])
# A program's RUNPATH holds only for the libraries that it names itself, so each library needs its own.
library_rpath = ''
program_rpath = ''
if get_option('default_library') != 'static'
  library_rpath = '$ORIGIN'
  # fs.relative_to() needs Meson 1.3.
  program_rpath = '$ORIGIN' / run_command(python, '-c', 'import os, sys; print(os.path.relpath(*sys.argv[1:]))',
    get_option('prefix') / get_option('libdir'), get_option('prefix') / get_option('bindir'), check: true).stdout().strip()
endif
subdir('common/include/phoenix/detail')
phoenix_options = declare_dependency(include_directories: 'common/include', sources: library_facts)
subdir('common')

folders = net_only ? ['net'] : ['net', 'codec', 'crdt', 'replication']
has_daemon = false
# Only a library itself and the tests see its src/.
private_headers = []
foreach folder : folders
  own_public = declare_dependency(include_directories: folder / 'include', dependencies: phoenix_options)
  # All replicas must compute the same numbers, whatever flags a parent project has.
  own_private = declare_dependency(include_directories: folder / 'src', dependencies: [own_public, phoenix_common_dep],
    compile_args: ['-fno-fast-math', '-ffp-contract=off'])
  private_headers += declare_dependency(include_directories: folder / 'src')
  subdir(folder)
endforeach
# A parent project gets only the libraries, under the names of their pkg-config files.
libraries = {'net': phoenix_net_dep, 'net_sim': phoenix_net_sim_dep, 'tls': phoenix_tls_dep}
if not net_only
  libraries += {'codec': phoenix_codec_dep, 'crdt': phoenix_crdt_dep, 'replication': phoenix_replication_dep}
endif
foreach name, library : libraries
  meson.override_dependency('phoenix_' + name, library)
endforeach
if has_cli11
  meson.override_dependency('phoenix_sim_runner', phoenix_sim_runner_dep)
endif
if has_daemon
  meson.override_dependency('phoenix_daemon', phoenix_daemon_dep)
endif
if has_programs
  subdir('tools')
  subdir('examples')
endif
foreach option, folder : {'tests': 'tests', 'benchmarks': 'tests/bench'}
  if get_option(option) and not meson.is_subproject() and not net_only
    subdir(folder)
  endif
endforeach

# Installs the public headers as <phoenix/net/...>, and pkg-config files.
foreach folder : ['common'] + folders
  install_subdir(folder / 'include/phoenix', install_dir: get_option('includedir'),
    exclude_files: ['detail/meson.build', 'codec/detail/generated/meson.build'])
endforeach
# Installs a script with which users of the library can find expressions with co_await that g++ miscompiles:
# python3 check_coroutines.py FILE...
install_data('tests/lint/check_coroutines.py', 'tests/lint/tree.py', install_dir: get_option('datadir') / 'phoenix')
install_data('LICENSE', 'net/phoenix-gdb.py', install_dir: get_option('datadir') / 'phoenix')
pkgconfig = import('pkgconfig')
# Meson lists all dependencies of a shared library as private, so `libraries` names those that public headers call.
pkgconfig.generate(phoenix_common, description: 'Phoenix: code that its other libraries share')
pkgconfig.generate(phoenix_net, libraries: threads, description: 'Phoenix: coroutines over sockets and files')
pkgconfig.generate(phoenix_net_sim, libraries: phoenix_net, description: 'Phoenix: simulated machines')
pkgconfig.generate(phoenix_tls, libraries: phoenix_net, description: 'Phoenix: encrypted streams')
if has_cli11
  pkgconfig.generate(phoenix_sim_runner, libraries: phoenix_net_sim,
    description: 'Phoenix: programs that run a simulated service with many seeds')
endif
if net_only
  subdir_done()
endif
# The sources of the Python package, for `pip install`. Its setup.py finds the schemas beside its folder.
install_subdir('examples/python', install_dir: get_option('datadir') / 'phoenix',
  exclude_files: ['CMakeLists.txt', 'meson.build'], exclude_directories: ['phoenix/__pycache__'])
pkgconfig.generate(phoenix_codec, description: 'Phoenix: frames and messages')
pkgconfig.generate(phoenix_crdt, description: 'Phoenix: replicated data types')
pkgconfig.generate(name: 'phoenix_replication', version: meson.project_version(),
  libraries: [replication_parts, phoenix_node, phoenix_tls, phoenix_codec, phoenix_crdt, '-Wl,--gc-sections'],
  description: 'Phoenix: nodes that replicate typed state')
if has_daemon
  pkgconfig.generate(phoenix_daemon, requires: 'phoenix_replication',
    description: 'Phoenix: flags, probes, metrics and administration for a daemon')
endif
if has_programs
  pkgconfig.generate(bench_library, requires: 'phoenix_replication', description: 'Phoenix: benchmarks of your own types')
endif
