# In the form of the operator in KEDA's chart: a CPU limit as a number, probes at a port that is not declared.
---
apiVersion: v1
kind: Service
metadata: {name: keda-operator}
spec:
  selector: {app.kubernetes.io/name: keda-operator}
  ports:
  - {name: metricsservice, port: 9666, targetPort: 9666}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: keda-operator}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/name: keda-operator}
  template:
    metadata:
      labels: {app.kubernetes.io/name: keda-operator}
    spec:
      containers:
      - name: keda
        image: kedacore/keda:2.20.2
        ports:
        - {name: metricsservice, containerPort: 9666}
        livenessProbe:
          httpGet: {path: /healthz, port: 8081}
          initialDelaySeconds: 25
        readinessProbe:
          httpGet: {path: /readyz, port: 8081}
          initialDelaySeconds: 20
          periodSeconds: 3
        resources:
          limits: {cpu: 1, memory: 1000Mi}
          requests: {cpu: 100m, memory: 100Mi}
