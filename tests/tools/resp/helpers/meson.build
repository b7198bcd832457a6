agent_node = executable('agent_node', 'agent_node.cpp', dependencies: phoenix_replication_dep)
executable('sample_frames', 'sample_frames.cpp', dependencies: phoenix_codec_dep)
