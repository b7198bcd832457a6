# Guests of the cluster in kubernetes.yaml: pods without ids or volumes, which may come and go at any time.
apiVersion: v1
kind: Service
metadata:
  name: phoenix-guests
spec:
  # As for the members, all connections of a client must reach one pod.
  sessionAffinity: ClientIP
  sessionAffinityConfig:
    clientIP: {timeoutSeconds: 86400}
  selector: {app: phoenix-guest}
  ports:
    - {name: clients, port: 6379}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: phoenix-guests
spec:
  # There is no `replicas`, so that applying this file again leaves the number to `kubectl scale` or an autoscaler.
  selector:
    matchLabels: {app: phoenix-guest}
  template:
    metadata:
      labels: {app: phoenix-guest}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: guest
          image: phoenix-peer:1.0
          args:
            - --guest
            - --cluster=phoenix
            - --secret-file=/etc/phoenix/secret
            # This name stands for all members.
            - --peer=phoenix-peers:7901
            - --listen=0.0.0.0:7901
            - --metrics=0.0.0.0:9121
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
          # The probes answer once a member has lent an id. A guest that gets none within a minute exits by itself.
          livenessProbe:
            httpGet: {path: /livez, port: 9121}
            periodSeconds: 10
            timeoutSeconds: 3
            failureThreshold: 9
          lifecycle:
            # The pause lets the service stop sending new clients. No majority depends on a guest.
            preStop:
              sleep: {seconds: 5}
          resources:
            requests: {cpu: 250m, memory: 1536Mi}
            limits: {memory: 1536Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: secrets, mountPath: /etc/phoenix, readOnly: true}
      volumes:
        - name: secrets
          secret: {secretName: phoenix, defaultMode: 288} # 0440
