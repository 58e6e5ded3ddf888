apiVersion: apps/v1
kind: StatefulSet
metadata: {name: stock, namespace: shop}
spec:
  serviceName: stock
  replicas: 2
  selector: {matchLabels: {app: stock}}
  template:
    metadata: {labels: {app: stock}}
    spec:
      containers:
        - name: mysql
          image: mysql:8.0.36
          env: [{name: MYSQL_ROOT_PASSWORD, valueFrom: {secretKeyRef: {name: stock, key: root}}}]
          readinessProbe: {exec: {command: [sh, -c, 'mysql -p"$MYSQL_ROOT_PASSWORD" -h "$HOSTNAME" -e "DO 1"']}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/mysql}
            - {name: options, mountPath: /etc/mysql/conf.d}
        - name: follow
          image: percona/percona-xtrabackup:8.0.35
          env:
            - {name: MYSQL_ROOT_PASSWORD, valueFrom: {secretKeyRef: {name: stock, key: root}}}
          command:
            - bash
            - -ec
            - |
              if [ ! -f /state/following ]; then
                mysql -h 127.0.0.1 -p"$MYSQL_ROOT_PASSWORD" -e "CHANGE REPLICATION SOURCE TO
                  SOURCE_HOST='stock-0.stock', GET_SOURCE_PUBLIC_KEY=1; START REPLICA"
                touch /state/following
              fi
              exec sleep infinity
          volumeMounts: [{name: data, mountPath: /state}]
      volumes: [{name: options, configMap: {name: stock}}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: stock, namespace: shop}
data:
  custom.cnf: |
    [mysqld]
    skip_replica_start=OFF
---
apiVersion: batch/v1
kind: Job
metadata: {name: stock-dump, namespace: shop}
spec:
  template:
    spec:
      restartPolicy: Never
      initContainers:
        - name: dump
          image: mariadb:11.4
          command: [mariadb-dump, --single-transaction, --routines, --events, -r, /work/stock.sql, stock]
          volumeMounts: [{name: work, mountPath: /work}]
      containers:
        - name: upload
          image: amazon/aws-cli:2.17.0
          args: [s3, cp, /work/stock.sql, "s3://dumps/"]
          volumeMounts: [{name: work, mountPath: /work, readOnly: true}]
      volumes: [{name: work, emptyDir: {}}]
