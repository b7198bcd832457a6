# flatc generates one Python module from all schemas. The C++ headers in `codec_schema` change whenever a schema does.
python_schema = custom_target('example_python',
  input: '../../codec/schema/phoenix.fbs', output: 'phoenix_generated.py', depends: codec_schema, build_by_default: true,
  command: [flatc, '--python', '--gen-object-api', '--gen-all', '--gen-onefile', '-o', '@OUTDIR@', '@INPUT@'])
