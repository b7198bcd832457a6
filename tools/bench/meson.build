# All sources except phoenix_bench.cpp form a library, which the program and its tests link.
bench_sources = []
foreach source : fs.read('sources.txt').strip().split('\n')
  if source != 'phoenix_bench.cpp'
    bench_sources += source
  endif
endforeach
page = {}
foreach file : ['page.css', 'page.html', 'words.js', 'model.js', 'drawing.js', 'latency.js', 'course.js', 'nodes.js',
                'sweep.js', 'controls.js']
  page += {file.replace('.', '_'): fs.read('report/page' / file)}
endforeach
bench_sources += configure_file(input: 'report/page/page.cpp.in', output: 'bench_page.cpp', configuration: page)
tool_bench = static_library('tool_bench', bench_sources,
  dependencies: [tool_resp_dep, tool_resp_client_dep, boost_headers, headers['CLI11']])
tool_bench_dep = declare_dependency(link_with: tool_bench, include_directories: tool_headers,
  dependencies: [tool_resp_dep, tool_resp_client_dep, boost_headers])
phoenix_bench = executable('phoenix-bench', 'phoenix_bench.cpp', dependencies: tool_bench_dep,
  install: true, install_rpath: program_rpath)
