httplib = dependency('cpp-httplib', required: false, include_type: 'system')
if httplib.found()
  gateway = executable('gateway', 'gateway.cpp', dependencies: [phoenix_replication_dep, httplib])
endif
