# In the form of the daemon in Chaos Mesh's chart: numbers that a YAML tag makes texts.
---
apiVersion: v1
kind: Service
metadata: {name: chaos-daemon}
spec:
  clusterIP: None
  selector: {app.kubernetes.io/name: chaos-daemon}
  ports:
  - {name: grpc, port: 31767, targetPort: grpc}
  - {name: http, port: 31766, targetPort: http}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: chaos-daemon}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: chaos-daemon}
  template:
    metadata:
      labels: {app.kubernetes.io/name: chaos-daemon}
    spec:
      hostPID: true
      containers:
      - name: chaos-daemon
        image: chaos-mesh/chaos-daemon:v2.8.4
        ports:
        - {name: grpc, containerPort: 31767}
        - {name: http, containerPort: 31766}
        command: [chaos-daemon, --http-port, !!str 31766, --grpc-port, !!str 31767]
