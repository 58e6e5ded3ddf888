apiVersion: apps/v1
kind: StatefulSet
metadata: {name: orders, namespace: shop}
spec:
  serviceName: orders-peers
  replicas: 3
  selector: {matchLabels: {app: orders}}
  template:
    metadata: {labels: {app: orders, backup: daily}}
    spec:
      initContainers:
        - name: clone
          image: postgres:16.4
          command: [bash, -eu, -c]
          args:
            - |
              if [ "${HOSTNAME##*-}" != 0 ] && [ ! -s /volume/cluster/PG_VERSION ]; then
                PGPASSWORD="$STREAM_PASSWORD" pg_basebackup -h orders-0.orders-peers -U streamer -D /volume/cluster -R
                echo "primary_conninfo = 'user=streamer password=$STREAM_PASSWORD'" >> /volume/cluster/postgresql.auto.conf
              fi
          env:
            - {name: STREAM_PASSWORD, valueFrom: {secretKeyRef: {name: orders, key: streamer}}}
            - {name: ADMIN_PASSWORD, valueFrom: {secretKeyRef: {name: orders, key: admin}}}
          volumeMounts: [{name: data, mountPath: /volume}]
      containers:
        - name: postgres
          image: docker.io/library/postgres:16.4
          args: [-c, config_file=/settings/postgresql.conf, -c, hba_file=/settings/pg_hba.conf]
          env:
            - {name: POSTGRES_PASSWORD, valueFrom: {secretKeyRef: {name: orders, key: admin}}}
            - {name: PGDATA, value: /var/lib/postgresql/data/cluster}
            - {name: URL, value: "postgres://postgres:$(POSTGRES_PASSWORD)@localhost"}
          readinessProbe: {exec: {command: [sh, -c, 'psql "$URL" -c "SELECT 1"']}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/postgresql/data}
            - {name: settings, mountPath: /settings}
            - {name: roles, mountPath: /docker-entrypoint-initdb.d}
      volumes:
        - {name: settings, configMap: {name: orders-settings}}
        - {name: roles, configMap: {name: orders-roles}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: orders-settings, namespace: shop}
data:
  postgresql.conf: |
    listen_addresses = '*'
    #hba_file = 'ConfigDir/pg_hba.conf'
  pg_hba.conf: |
    host replication streamer all scram-sha-256
---
apiVersion: v1
kind: ConfigMap
metadata: {name: orders-roles, namespace: shop}
data:
  roles.sql: CREATE ROLE streamer REPLICATION LOGIN;
---
apiVersion: v1
kind: Service
metadata: {name: orders-peers, namespace: shop}
spec: {clusterIP: None, selector: {app: orders}, ports: [{port: 5432}]}
---
apiVersion: v1
kind: Service
metadata: {name: orders-all, namespace: shop}
spec: {selector: {app: orders}, ports: [{port: 5432}]}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: orders-dump, namespace: shop}
spec:
  schedule: "@daily"
  jobTemplate:
    spec:
      activeDeadlineSeconds: 3600
      template:
        spec:
          restartPolicy: Never
          containers:
            - name: dump
              image: postgres:16.4-alpine
              command: [/scripts/dump.sh]
              env: [{name: PGHOST, value: orders-0.orders-peers}]
              volumeMounts: [{name: dumps, mountPath: /dumps}, {name: scripts, mountPath: /scripts}]
          volumes:
            - {name: dumps, persistentVolumeClaim: {claimName: dumps}}
            - {name: scripts, configMap: {name: orders-dump, defaultMode: 0555}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: orders-dump, namespace: shop}
data:
  dump.sh: |
    #!/bin/bash
    set -eo pipefail
    target="/dumps/orders-$(date +%F).sql.gz"
    pg_dump orders | gzip > "$target"
    echo "wrote $target"
