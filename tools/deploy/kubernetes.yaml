# A cluster of phoenix-peer. Create the secret first: see docs/operating/kubernetes.md. Another daemon needs only its
# own image, its own port for clients, and its own flags in place of the last two.
# The peers find each other through this service, so it must list pods that are not ready.
apiVersion: v1
kind: Service
metadata:
  name: phoenix-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: phoenix}
  ports:
    - {name: peers, port: 7901}
    - {name: metrics, port: 9121}
---
# Clients and the backup job connect to this service, which has only the pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: phoenix
spec:
  # All connections of a client reach one pod. Otherwise, a request on one of them could miss a write on another.
  sessionAffinity: ClientIP
  # The longest timeout. It runs from the client's last new connection, even if older ones are still in use.
  sessionAffinityConfig:
    clientIP: {timeoutSeconds: 86400}
  selector: {app: phoenix}
  ports:
    - {name: clients, port: 6379}
    - {name: admin, port: 7901}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: phoenix
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: phoenix}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: phoenix
spec:
  # There is no `replicas`, since applying this file again would undo `kubectl scale`. Scale to three once.
  # Unless the strategy is stated, a pod that is lost during a stuck rollout returns with the broken release.
  updateStrategy: {type: RollingUpdate}
  serviceName: phoenix-peers
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels: {app: phoenix}
  template:
    metadata:
      labels: {app: phoenix}
    spec:
      automountServiceAccountToken: false
      # Covers the preStop hook, and the hand-over that follows it.
      terminationGracePeriodSeconds: 180
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: phoenix}
      containers:
        - name: peer
          image: phoenix-peer:1.0
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
          args:
            - --id-from-hostname
            - --cluster=phoenix
            - --secret-file=/etc/phoenix/secret
            - --data=/var/lib/phoenix/data
            - --listen=0.0.0.0:7901
            - --metrics=0.0.0.0:9121
            - --advertise=$(POD_NAME).phoenix-peers:7901
            # The first three pods create the cluster, and all others join through them. Keep these lines as you scale.
            - --bootstrap-expect=3
            - --peer=phoenix-0.phoenix-peers:7901
            - --peer=phoenix-1.phoenix-peers:7901
            - --peer=phoenix-2.phoenix-peers:7901
            - --memory-max=512MiB
            - --log-format=json
            # The flags of this program alone.
            - --resp=0.0.0.0:6379
            - --requirepass-file=/etc/phoenix/password
          ports:
            - {name: peers, containerPort: 7901}
            - {name: clients, containerPort: 6379}
            - {name: metrics, containerPort: 9121}
          readinessProbe:
            httpGet: {path: /readyz, port: 9121}
            periodSeconds: 2
            timeoutSeconds: 3
          # A loading peer is alive, so no startup probe is needed. A restart follows after 90 s without an answer.
          livenessProbe:
            httpGet: {path: /livez, port: 9121}
            periodSeconds: 10
            timeoutSeconds: 3
            failureThreshold: 9
          lifecycle:
            # The pause lets the service stop sending new clients. The pod then waits while a majority depends on it.
            # Kubernetes stops it after the hook in any case.
            preStop:
              exec:
                command:
                  - sh
                  - -c
                  - sleep 5; phoenix-admin may-stop 127.0.0.1:7901 --wait 120 --cluster phoenix --secret-file /etc/phoenix/secret
          # Three times --memory-max: two full sides of a partition merge to twice that limit.
          resources:
            requests: {cpu: 500m, memory: 1536Mi}
            limits: {memory: 1536Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: secrets, mountPath: /etc/phoenix, readOnly: true}
            - {name: data, mountPath: /var/lib/phoenix}
      volumes:
        - name: secrets
          secret: {secretName: phoenix, defaultMode: 288} # 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
