# A patch for the StatefulSet of kubernetes.yaml: each pod waits for the file `backup` on its volume, and starts from it.
# See docs/operating/kubernetes.md.
spec:
  template:
    spec:
      containers:
        - name: peer
          command:
            - sh
            - -c
            - until [ -e backup ]; do sleep 1; done; exec phoenix-daemon --restore backup "$@"
            - phoenix-daemon
          # No peer answers before the file is there, and a restart would interrupt its upload.
          livenessProbe: null
