# In the form of the chart of Argo Rollouts: a controller without a Service.
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: argo-rollouts}
spec:
  replicas: 2
  strategy: {type: RollingUpdate}
  selector:
    matchLabels: {app.kubernetes.io/name: argo-rollouts}
  template:
    metadata:
      labels: {app.kubernetes.io/name: argo-rollouts}
    spec:
      containers:
      - name: argo-rollouts
        image: argoproj/argo-rollouts:v1.9.0
        ports:
        - {name: metrics, containerPort: 8090}
        - {name: healthz, containerPort: 8080}
        livenessProbe:
          httpGet: {path: /healthz, port: healthz}
          initialDelaySeconds: 30
          periodSeconds: 20
        readinessProbe:
          httpGet: {path: /metrics, port: metrics}
          initialDelaySeconds: 15
          periodSeconds: 5
        resources: {}
