# The guestbook with two members. The Service guestbook leads to store-0, which replicates each write to store-1.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: store}
spec:
  replicas: 2
  serviceName: store
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: store}}
  template:
    metadata: {labels: {app: store}}
    spec:
      containers:
      - name: guestbook
        image: guestbook:dev
        env: [{name: DATA, value: /tmp}, {name: STANDBY, value: standby}]
        ports: [{name: http, containerPort: 8080}]
        readinessProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: guestbook}
spec:
  selector: {statefulset.kubernetes.io/pod-name: store-0}
  ports: [{port: 80, targetPort: http}]
---
apiVersion: v1
kind: Service
metadata: {name: standby}
spec:
  selector: {statefulset.kubernetes.io/pod-name: store-1}
  ports: [{port: 80, targetPort: http}]
