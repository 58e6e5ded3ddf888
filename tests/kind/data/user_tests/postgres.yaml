# One PostgreSQL server. With `${primary}`, which is HOST:PORT, it is an asynchronous standby of that server.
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
      terminationGracePeriodSeconds: 1
      securityContext: {runAsNonRoot: true, runAsUser: 5432, runAsGroup: 5432, fsGroup: 5432}
      volumes: [{name: data, emptyDir: {}}]
      containers:
      - name: postgres
        image: ${image}
        imagePullPolicy: IfNotPresent
        command: [bash, -ec]
        args:
        - |
          if [ -n "$PRIMARY" ]; then
            until pg_basebackup -d "postgresql://postgres@$PRIMARY" -D $PGDATA -R --checkpoint=fast --no-sync; do sleep 1; done
          elif [ ! -e $PGDATA/PG_VERSION ]; then
            initdb --username=postgres --auth=trust --no-sync
            echo 'host replication postgres all trust' >> $PGDATA/pg_hba.conf
          fi
          chmod 700 $PGDATA
          exec postgres -c 'listen_addresses=*' -c shared_buffers=16MB -c wal_writer_delay=10s -c "synchronous_commit=$COMMIT"
        env:
        - {name: PGDATA, value: /data/server}
        - {name: PRIMARY, value: "${primary}"}
        - {name: COMMIT, value: "${commit}"}
        ports: [{containerPort: 5432}]
        readinessProbe: {tcpSocket: {port: 5432}, periodSeconds: 1}
        volumeMounts: [{name: data, mountPath: /data}]
