# The RESP client of phoenix-bench.
tool_resp_client = static_library('tool_resp_client', fs.read('sources.txt').strip().split('\n'),
  include_directories: tool_headers, dependencies: [phoenix_common_dep, phoenix_tls_dep])
tool_resp_client_dep = declare_dependency(link_with: tool_resp_client,
  include_directories: tool_headers, dependencies: phoenix_tls_dep)
