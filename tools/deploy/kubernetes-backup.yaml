# Saves the cluster of kubernetes.yaml each night, and keeps the last files. See docs/operating/kubernetes.md.
# Choose a storage class that does not fail together with the volumes of the peers.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: phoenix-backups
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 10Gi}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: phoenix-backup
spec:
  # The alert PhoenixBackupOld expects one backup a day.
  schedule: "17 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A job that hangs would otherwise hold up all later ones.
      activeDeadlineSeconds: 7200
      template:
        metadata:
          # With `app: phoenix`, the services and the disruption budget would take this pod for a peer.
          labels: {app: phoenix-backup}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 10001
            runAsGroup: 10001
            fsGroup: 10001
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: backup
              image: phoenix-peer:1.0
              env:
                - {name: KEEP, value: "7"}
              workingDir: /backups
              # Old files are deleted only after a success. A pod that was killed may have left an unfinished one.
              command:
                - sh
                - -ec
                - |
                  test "$KEEP" -ge 1
                  rm -f phoenix-*.backup.part-*
                  phoenix-admin backup "phoenix-`date -u +%Y%m%dT%H%M%SZ`.backup" phoenix:7901 \
                      --cluster phoenix --secret-file /etc/phoenix/secret
                  ls phoenix-*.backup | head -n "-$KEEP" | xargs -r rm -v
              resources:
                requests: {cpu: 100m, memory: 256Mi}
                limits: {memory: 256Mi}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: secrets, mountPath: /etc/phoenix, readOnly: true}
                - {name: backups, mountPath: /backups}
          volumes:
            - name: secrets
              secret:
                secretName: phoenix
                defaultMode: 288 # 0440
                items: [{key: secret, path: secret}]
            - name: backups
              persistentVolumeClaim: {claimName: phoenix-backups}
