# The RESP client of phoenix-bench and phoenix-admin.
example_resp_client = static_library('example_resp_client', fs.read('sources.txt').strip().split('\n'),
  include_directories: include_directories('../..'), dependencies: phoenix_tls_dep)
example_resp_client_dep = declare_dependency(link_with: example_resp_client,
  include_directories: include_directories('../..'), dependencies: phoenix_tls_dep)
