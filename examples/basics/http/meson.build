httplib = dependency('cpp-httplib', required: false, include_type: 'system')
if httplib.found()
  http_service = executable('http-service', 'http-service.cpp', dependencies: [phoenix_replication_dep, httplib])
endif
