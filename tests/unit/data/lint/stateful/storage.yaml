apiVersion: v1
kind: ConfigMap
metadata: {name: longhorn-default-setting, namespace: longhorn-system}
data:
  default-setting.yaml: |
    node-drain-policy: block-if-contains-last-replica
    replica-soft-anti-affinity: false
---
apiVersion: v1
kind: ConfigMap
metadata: {name: longhorn-default-resource, namespace: longhorn-system}
data:
  default-resource.yaml: |
    backup-target: s3://volumes@eu-west-1/
---
apiVersion: longhorn.io/v1beta2
kind: RecurringJob
metadata: {name: nightly, namespace: longhorn-system}
spec: {cron: "0 1 * * *", task: backup, retain: 7, concurrency: 1}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: replicated}
provisioner: driver.longhorn.io
parameters: {numberOfReplicas: "3", replicaSoftAntiAffinity: ignored, fsType: xfs}
---
apiVersion: ceph.rook.io/v1
kind: CephCluster
metadata: {name: ceph, namespace: rook-ceph}
spec:
  cephVersion: {image: "quay.io/ceph/ceph:v19.2.3"}
  disruptionManagement: {managePodBudgets: true}
  storage: {useAllNodes: false, nodes: [{name: a}, {name: b}, {name: c}]}
---
apiVersion: ceph.rook.io/v1
kind: CephBlockPool
metadata: {name: blocks, namespace: rook-ceph}
spec: {replicated: {size: 3}}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: blocks}
provisioner: rook-ceph.rbd.csi.ceph.com
parameters: {clusterID: rook-ceph, pool: blocks}
---
apiVersion: velero.io/v1
kind: Schedule
metadata: {name: daily, namespace: velero}
spec:
  schedule: "@daily"
  template:
    includedNamespaces: [shop]
    labelSelector: {matchLabels: {backup: daily}}
    hooks:
      resources:
        - name: dump
          labelSelector: {matchLabels: {app: orders}}
          pre:
            - exec:
                container: postgres
                command: [bash, -o, pipefail, -c, "pg_dumpall | gzip > $PGDATA/../all.sql.gz"]
