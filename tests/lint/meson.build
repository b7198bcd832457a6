foreach law : fs.read('checks.txt').strip().split('\n')
  test('lint/' + law, python, args: ['-B', files(law + '.py')], workdir: meson.project_source_root(),
    suite: 'lint', timeout: 300)
endforeach
