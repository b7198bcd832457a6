# The same tests as in CMakeLists.txt.
foreach judge : ['alerts', 'pods_in_order', 'systemd_unit']
  test('tools/deploy/' + judge, python, args: ['-B', files(judge + '.py'), phoenix_peer, '--short'], timeout: 300,
    suite: 'peers', is_parallel: false)
endforeach
