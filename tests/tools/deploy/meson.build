# The same tests as in CMakeLists.txt.
foreach judge : ['alerts', 'pods_in_order', 'systemd_unit']
  test('tools/deploy/' + judge, python, args: ['-B', files(judge + '.py'), phoenix_peer, '--short'], timeout: 300,
    suite: 'peers', is_parallel: false)
endforeach
test('tools/deploy/example_daemon', python,
  args: ['-B', files('example_daemon.py'), phoenix_peer, example_programs['catalog'], '--short'], timeout: 300,
  suite: 'peers', depends: phoenix_admin)
