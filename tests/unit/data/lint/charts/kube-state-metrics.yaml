# In the form of the chart of kube-state-metrics: probes at two ports.
---
apiVersion: v1
kind: Service
metadata: {name: kube-state-metrics}
spec:
  selector: {app.kubernetes.io/name: kube-state-metrics}
  ports:
  - {name: http, port: 8080, targetPort: http}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: kube-state-metrics}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/name: kube-state-metrics}
  template:
    metadata:
      labels: {app.kubernetes.io/name: kube-state-metrics}
    spec:
      containers:
      - name: kube-state-metrics
        image: kube-state-metrics:v2.20.0
        ports:
        - {name: http, containerPort: 8080}
        - {name: metrics, containerPort: 8081}
        livenessProbe:
          httpGet: {path: /livez, port: http}
          initialDelaySeconds: 5
        readinessProbe:
          httpGet: {path: /readyz, port: metrics}
          initialDelaySeconds: 5
        resources: {}
