# In the form of the chart of CoreDNS: it waits by its Corefile, and an update may stop its only replica.
---
apiVersion: v1
kind: ConfigMap
metadata: {name: coredns}
data: {Corefile: ". {\n health {\n  lameduck 10s\n }\n ready\n}"}
---
apiVersion: v1
kind: Service
metadata: {name: coredns}
spec:
  selector: {app.kubernetes.io/name: coredns}
  ports:
  - {name: udp-53, port: 53, targetPort: 53, protocol: UDP}
  - {name: tcp-53, port: 53, targetPort: 53}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: coredns}
spec:
  replicas: 1
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 1, maxSurge: 25%}
  selector:
    matchLabels: {app.kubernetes.io/name: coredns}
  template:
    metadata:
      labels: {app.kubernetes.io/name: coredns}
    spec:
      containers:
      - name: coredns
        image: coredns/coredns:1.13.1
        ports:
        - {name: udp-53, containerPort: 53, protocol: UDP}
        - {name: tcp-53, containerPort: 53}
        - {name: tcp-9153, containerPort: 9153}
        livenessProbe:
          httpGet: {path: /health, port: 8080}
          initialDelaySeconds: 60
          periodSeconds: 10
          failureThreshold: 5
        readinessProbe:
          httpGet: {path: /ready, port: 8181}
          initialDelaySeconds: 30
          periodSeconds: 5
          failureThreshold: 1
        resources:
          requests: {cpu: 100m, memory: 128Mi}
          limits: {memory: 128Mi}
