# In the form of Alertmanager's chart with three replicas: one port number for TCP and UDP, two equal probes.
---
apiVersion: v1
kind: Service
metadata: {name: alertmanager}
spec:
  selector: {app.kubernetes.io/name: alertmanager}
  ports:
  - {name: http, port: 9093, targetPort: http}
---
apiVersion: v1
kind: Service
metadata: {name: alertmanager-headless}
spec:
  clusterIP: None
  selector: {app.kubernetes.io/name: alertmanager}
  ports:
  - {name: http, port: 9093, targetPort: http}
  - {name: cluster-tcp, port: 9094, targetPort: peer-tcp}
  - {name: cluster-udp, port: 9094, targetPort: peer-udp, protocol: UDP}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: alertmanager}
spec:
  replicas: 3
  serviceName: alertmanager-headless
  selector:
    matchLabels: {app.kubernetes.io/name: alertmanager}
  template:
    metadata:
      labels: {app.kubernetes.io/name: alertmanager}
    spec:
      containers:
      - name: alertmanager
        image: prometheus/alertmanager:v0.34.0
        ports:
        - {name: http, containerPort: 9093}
        - {name: peer-tcp, containerPort: 9094}
        - {name: peer-udp, containerPort: 9094, protocol: UDP}
        livenessProbe:
          httpGet: {path: /, port: http}
        readinessProbe:
          httpGet: {path: /, port: http}
        resources: {}
