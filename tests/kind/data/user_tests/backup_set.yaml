# Two pods with a claim and an emptyDir each, in an image that has no shell.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 2
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      volumes: [{name: cache, emptyDir: {}}]
      containers:
      - name: db
        image: registry.k8s.io/pause:3.10
        volumeMounts: [{name: data, mountPath: /data}, {name: cache, mountPath: /cache}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {type: NodePort, selector: {app: db}, ports: [{port: 80}]}
