# Builds the same libraries and examples as CMakeLists.txt, and most of its tests, from the same sources.txt files.
project('phoenix', 'c', 'cpp',
  version: '1.0.0', license: 'Apache-2.0', meson_version: '>=1.0',
  default_options: ['cpp_std=c++20', 'buildtype=debugoptimized', 'warning_level=2', 'default_library=static'])

fs = import('fs')
python = import('python').find_installation('python3')
cxx = meson.get_compiler('cpp')
add_project_arguments(cxx.get_supported_arguments(
  '-Wshadow=local', '-Wnon-virtual-dtor', '-Wconversion', '-Wno-sign-conversion'), language: 'cpp')
if cxx.get_id() == 'gcc'
  # Without this, g++ inlines only inline functions and local ones in position-independent code.
  add_project_arguments('-fno-semantic-interposition', language: 'cpp')
endif
if get_option('unity') != 'off'
  # A unity build includes each source in a larger one, and g++ warns about anonymous namespaces in included files.
  add_project_arguments(cxx.get_supported_arguments('-Wno-subobject-linkage'), language: 'cpp')
endif

threads = dependency('threads')
fmt = dependency('fmt', version: '>=9.1')
# Asio 1.22 does not detect that clang supports coroutines with libstdc++.
asio = declare_dependency(compile_args: '-DASIO_HAS_CO_AWAIT=1', dependencies: threads)
cxx.has_header('asio.hpp', required: true)
boost_headers = dependency('boost', version: '>=1.81')
xxhash = dependency('libxxhash')
libcrypto = dependency('libcrypto', version: '>=3.0')
libssl = dependency('libssl', version: '>=3.0')
cxx.has_header('flatbuffers/flatbuffers.h', required: true)
flatc = find_program('flatc')
has_uring = get_option('uring')
liburing = has_uring ? dependency('liburing') : declare_dependency()
compression_libraries = [dependency('zlib')]
foreach option, library : {'lz4': 'liblz4', 'snappy': 'snappy', 'zstd': 'libzstd'}
  if get_option(option)
    # Some builds of Snappy have no pkg-config file.
    found = dependency(library, required: false)
    compression_libraries += found.found() ? found : cxx.find_library(option, has_headers: option + '.h')
  endif
endforeach

version_parts = meson.project_version().split('.')
soversion = '.'.join([version_parts[0], version_parts[1]])
config_hpp = configure_file(input: 'cmake/config.hpp.in', output: 'config.hpp', configuration: {
  'PROJECT_VERSION': meson.project_version(),
  'PROJECT_VERSION_MAJOR': version_parts[0],
  'PROJECT_VERSION_MINOR': version_parts[1],
  'PROJECT_VERSION_PATCH': version_parts[2],
  'PHOENIX_HAS_URING': has_uring ? '1' : '0',
  'PHOENIX_HAS_LZ4': get_option('lz4') ? '1' : '0',
  'PHOENIX_HAS_SNAPPY': get_option('snappy') ? '1' : '0',
  'PHOENIX_HAS_ZSTD': get_option('zstd') ? '1' : '0',
})

# <build>/include/phoenix contains a link to the folder of each library, and one to the generated config.hpp.
include_root = meson.project_build_root() / 'include' / 'phoenix'
run_command('mkdir', '-p', include_root, check: true)
run_command('ln', '-sfn', meson.project_build_root() / 'config.hpp', include_root / 'config.hpp', check: true)
folders = []
foreach folder : ['net', 'codec', 'crdt', 'replication']
  if fs.is_dir(folder)
    folders += folder
    run_command('ln', '-sfn', meson.project_source_root() / folder, include_root / folder, check: true)
  endif
endforeach
phoenix_options = declare_dependency(include_directories: include_directories('include'), dependencies: fmt)

foreach folder : folders
  subdir(folder)
endforeach
# A parent project gets only the libraries, under the names of their pkg-config files.
foreach name, library : {'net': phoenix_net_dep, 'net_sim': phoenix_net_sim_dep, 'tls': phoenix_tls_dep,
    'codec': phoenix_codec_dep, 'crdt': phoenix_crdt_dep, 'replication': phoenix_replication_dep}
  meson.override_dependency('phoenix_' + name, library)
endforeach
if has_cli11
  meson.override_dependency('phoenix_sim_runner', phoenix_sim_runner_dep)
endif
foreach option, folder : {'examples': 'examples', 'tests': 'tests', 'benchmarks': 'tests/bench'}
  if get_option(option) and not meson.is_subproject()
    subdir(folder)
  endif
endforeach

# Installs the public headers as <phoenix/net/...>, and a pkg-config file for each library.
headers = run_command('find', 'net', 'codec', 'crdt', '-name', '*.hpp', '-not', '-path', '*/detail/*', check: true)
install_headers(headers.stdout().strip().split('\n'), subdir: 'phoenix', preserve_path: true)
install_headers(config_hpp, subdir: 'phoenix')
# Installs a script with which users of the library can find expressions with co_await that g++ miscompiles:
# python3 check_coroutines.py FILE...
install_data('tests/lint/check_coroutines.py', 'tests/lint/tree.py', install_dir: get_option('datadir') / 'phoenix')
install_data('net/phoenix-gdb.py', install_dir: get_option('datadir') / 'phoenix')
pkgconfig = import('pkgconfig')
pkgconfig.generate(phoenix_net, name: 'phoenix_net', description: 'Phoenix: coroutines over sockets and files')
pkgconfig.generate(phoenix_net_sim, name: 'phoenix_net_sim', description: 'Phoenix: simulated machines')
pkgconfig.generate(phoenix_tls, name: 'phoenix_tls', description: 'Phoenix: encrypted streams')
if has_cli11
  pkgconfig.generate(phoenix_sim_runner, name: 'phoenix_sim_runner',
    description: 'Phoenix: programs that run a simulated service with many seeds')
endif
pkgconfig.generate(libraries: [replication_parts, phoenix_node], version: meson.project_version(), name: 'phoenix_replication',
  description: 'Phoenix: nodes that replicate typed state')
pkgconfig.generate(phoenix_codec, name: 'phoenix_codec', description: 'Phoenix: frames and messages')
pkgconfig.generate(phoenix_crdt, name: 'phoenix_crdt', description: 'Phoenix: replicated data types')
