# The same tests as in CMakeLists.txt.
foreach judge : ['verdict', 'differences', 'traffic', 'recovery']
  test('tools/admin/' + judge, python, args: ['-B', files(judge + '.py'), phoenix_peer, '--short'], timeout: 300,
    suite: 'peers', is_parallel: false)
endforeach
