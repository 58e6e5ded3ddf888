# In the form of podinfo's chart with three replicas and a budget: commands as probes, no startup probe.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: podinfo}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: podinfo}
---
apiVersion: v1
kind: Service
metadata: {name: podinfo}
spec:
  selector: {app.kubernetes.io/name: podinfo}
  ports:
  - {name: http, port: 9898, targetPort: http}
  - {name: grpc, port: 9999, targetPort: grpc}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: podinfo}
spec:
  replicas: 3
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 1}
  selector:
    matchLabels: {app.kubernetes.io/name: podinfo}
  template:
    metadata:
      labels: {app.kubernetes.io/name: podinfo}
    spec:
      containers:
      - name: podinfo
        image: stefanprodan/podinfo:6.14.1
        ports:
        - {name: http, containerPort: 9898}
        - {name: http-metrics, containerPort: 9797}
        - {name: grpc, containerPort: 9999}
        livenessProbe:
          exec:
            command: [podcli, check, http, 'localhost:9898/healthz']
          initialDelaySeconds: 1
        readinessProbe:
          exec:
            command: [podcli, check, http, 'localhost:9898/readyz']
          initialDelaySeconds: 1
        resources:
          requests: {cpu: 1m, memory: 16Mi}
