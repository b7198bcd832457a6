net_sources = []
foreach source : fs.read('src/sources.txt').strip().split('\n')
  if has_uring or not source.startswith('uring/')
    net_sources += 'src' / source
  endif
endforeach

phoenix_net = library('phoenix_net', net_sources,
  dependencies: [own_private, asio, liburing, threads, cxx.find_library('resolv')],
  version: meson.project_version(), soversion: soversion, override_options: batches,
  install: true, install_rpath: library_rpath)
phoenix_net_dep = declare_dependency(link_with: phoenix_net, dependencies: [own_public, threads])

sim_sources = []
foreach source : fs.read('src/sim/sources.txt').split()
  sim_sources += 'src/sim' / source
endforeach
# The HTML page of net/include/phoenix/net/sim/journal.hpp is compiled into the library.
page = {}
foreach file : ['page.css', 'page.html', 'model.js', 'drawing.js', 'controls.js']
  page += {file.replace('.', '_'): fs.read('src/sim/page' / file)}
endforeach
sim_sources += configure_file(input: 'src/sim/page/page.cpp.in', output: 'sim_page.cpp', configuration: page)
phoenix_net_sim = library('phoenix_net_sim', sim_sources, dependencies: [own_private, phoenix_net_dep],
  version: meson.project_version(), soversion: soversion, override_options: batches,
  install: true, install_rpath: library_rpath)
phoenix_net_sim_dep = declare_dependency(link_with: phoenix_net_sim, dependencies: phoenix_net_dep)

tls_sources = []
foreach source : fs.read('src/tls/sources.txt').strip().split('\n')
  tls_sources += 'src/tls' / source
endforeach
phoenix_tls = library('phoenix_tls', tls_sources,
  dependencies: [own_private, phoenix_net_dep, libssl, libcrypto],
  version: meson.project_version(), soversion: soversion, override_options: batches,
  install: true, install_rpath: library_rpath)
phoenix_tls_dep = declare_dependency(link_with: phoenix_tls, dependencies: phoenix_net_dep)

# The runner of phoenix-sim, for programs that simulate their own services. These programs do not need CLI11 themselves.
has_cli11 = 'CLI11' in headers
if has_cli11
  runner_sources = []
  foreach source : fs.read('src/sim/runner/sources.txt').strip().split('\n')
    runner_sources += 'src/sim/runner' / source
  endforeach
  phoenix_sim_runner = library('phoenix_sim_runner', runner_sources,
    dependencies: [own_private, phoenix_net_sim_dep, headers['CLI11']],
    version: meson.project_version(), soversion: soversion, override_options: batches,
    install: true, install_rpath: library_rpath)
  phoenix_sim_runner_dep = declare_dependency(link_with: phoenix_sim_runner, dependencies: phoenix_net_sim_dep)
endif
