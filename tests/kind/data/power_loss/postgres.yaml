# One PostgreSQL server on a claim.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      securityContext: {runAsNonRoot: true, runAsUser: 5432, runAsGroup: 5432}
      containers:
      - name: postgres
        image: ${image}
        imagePullPolicy: IfNotPresent
        command: [bash, -ec]
        args:
        - |
          [ -e $PGDATA/PG_VERSION ] || initdb --username=postgres --auth=trust
          exec postgres -c 'listen_addresses=*' -c shared_buffers=16MB -c "fsync=$FSYNC"
        env:
        - {name: PGDATA, value: /data/server}
        - {name: FSYNC, value: "${fsync}"}
        ports: [{containerPort: 5432}]
        readinessProbe: {tcpSocket: {port: 5432}, periodSeconds: 1}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 200Mi}}}
