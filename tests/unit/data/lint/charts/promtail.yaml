# In the form of Promtail's chart: an empty update strategy, and a port for metrics alone.
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: promtail}
spec:
  updateStrategy: {}
  selector:
    matchLabels: {app.kubernetes.io/name: promtail}
  template:
    metadata:
      labels: {app.kubernetes.io/name: promtail}
    spec:
      containers:
      - name: promtail
        image: grafana/promtail:3.5.1
        ports:
        - {name: http-metrics, containerPort: 3101}
        readinessProbe:
          httpGet: {path: /ready, port: http-metrics}
          initialDelaySeconds: 10
          periodSeconds: 10
          failureThreshold: 5
