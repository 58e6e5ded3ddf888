apiVersion: apps/v1
kind: StatefulSet
metadata: {name: carts, namespace: shop}
spec:
  serviceName: carts
  replicas: 3
  selector: {matchLabels: {app: carts}}
  template:
    metadata: {labels: {app: carts}}
    spec:
      serviceAccountName: carts
      securityContext: {runAsGroup: 999}
      initContainers:
        - name: key
          image: busybox:1.36
          command: [install, -o, "999", -m, "400", /secret/value, /private/value]
          volumeMounts: [{name: secret, mountPath: /secret}, {name: private, mountPath: /private}]
      containers:
        - name: mongod
          image: mongo:5.0
          args: [mongod, --replSet, carts, --keyFile, /key/value]
          env: [{name: MONGO_INITDB_ROOT_USERNAME, value: root}]
          readinessProbe: {exec: {command: [mongo, --eval, "db.runCommand({ping: 1})"]}}
          volumeMounts: [{name: data, mountPath: /data/db}, {name: private, mountPath: /key}]
        - {name: members, image: cvallance/mongo-k8s-sidecar}
      volumes: [{name: secret, secret: {secretName: carts, defaultMode: 0400}}, {name: private, emptyDir: {}}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: carts, namespace: shop}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: carts, namespace: shop}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshots], verbs: [create, list, watch, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: carts, namespace: shop}
subjects: [{kind: ServiceAccount, name: carts, namespace: shop}]
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: carts}
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata: {name: nightly}
driver: disk.example.com
deletionPolicy: Delete
---
apiVersion: batch/v1
kind: Job
metadata: {name: carts-snapshot, namespace: shop}
spec:
  template:
    spec:
      serviceAccountName: carts
      restartPolicy: Never
      containers:
        - name: snapshot
          image: registry.example.com/tools:1.0
          command: [sh, -ec]
          args:
            - |
              kubectl create -f - <<EOF
              apiVersion: snapshot.storage.k8s.io/v1
              kind: VolumeSnapshot
              metadata: {generateName: carts-, labels: {app: carts}}
              spec: {volumeSnapshotClassName: nightly, source: {persistentVolumeClaimName: data-carts-0}}
              EOF
              kubectl -n shop wait volumesnapshot --all --for jsonpath={.status.readyToUse}=true
              kubectl get volumesnapshot -l app=carts -o name | head -n -3 | xargs -r kubectl delete
