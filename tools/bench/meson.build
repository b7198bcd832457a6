# The installed library. Its only public header is in include/.
bench_sources = fs.read('sources.txt').split()
page = {}
foreach file : ['page.css', 'page.html', 'words.js', 'model.js', 'drawing.js', 'latency.js', 'course.js', 'nodes.js',
                'sweep.js', 'controls.js']
  page += {file.replace('.', '_'): fs.read('report/page' / file)}
endforeach
bench_sources += configure_file(input: 'report/page/page.cpp.in', output: 'bench_page.cpp', configuration: page)
bench_library = library('phoenix_bench', bench_sources, include_directories: [tool_headers, 'include'],
  dependencies: [phoenix_common_dep, phoenix_replication_dep, boost_headers, headers['CLI11']],
  version: meson.project_version(), soversion: soversion, install: true, install_rpath: library_rpath)
phoenix_bench_dep = declare_dependency(link_with: bench_library, include_directories: 'include',
  dependencies: phoenix_replication_dep)
install_subdir('include/phoenix', install_dir: get_option('includedir'))

bench_program_sources = []
foreach source : fs.read('program/sources.txt').split()
  bench_program_sources += 'program' / source
endforeach
phoenix_bench = executable('phoenix-bench', bench_program_sources,
  dependencies: [phoenix_common_dep, phoenix_bench_dep, tool_resp_client_dep, boost_headers],
  install: true, install_rpath: program_rpath)
