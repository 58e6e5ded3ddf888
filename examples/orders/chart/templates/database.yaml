apiVersion: v1
kind: Secret
metadata: {name: db}
stringData:
  PGPASSWORD: {{ required "give the database a password" .Values.password | quote }}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  selector: {app: db}
  ports: [{port: 5432}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      securityContext:
        runAsUser: {{ .Values.runAsUser }}
        fsGroup: {{ .Values.runAsUser }}
        fsGroupChangePolicy: OnRootMismatch
      containers:
      - name: postgres
        image: {{ .Values.image }}
        env: [{name: PGDATA, value: /data/postgres}]
        envFrom: [{secretRef: {name: db}}]
        command:
        - bash
        - -ec
        - |
          if [ ! -d "$PGDATA" ]; then
            initdb --auth=scram-sha-256 --pwfile=<(echo "$PGPASSWORD")
            echo "host all all all scram-sha-256" >> "$PGDATA/pg_hba.conf"
          fi
          exec postgres -c 'listen_addresses=*'
        readinessProbe: {exec: {command: [pg_isready]}, periodSeconds: 1, timeoutSeconds: 5}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests:
          storage: {{ .Values.storage }}
