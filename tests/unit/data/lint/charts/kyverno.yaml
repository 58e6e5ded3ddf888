# In the form of Kyverno's admission controller: replicas without a value, and a percentage that rounds down to 0.
---
apiVersion: v1
kind: Service
metadata: {name: kyverno-svc}
spec:
  selector: {app.kubernetes.io/name: kyverno}
  ports:
  - {name: https, port: 443, targetPort: https}
---
apiVersion: v1
kind: Service
metadata: {name: kyverno-metrics}
spec:
  selector: {app.kubernetes.io/name: kyverno}
  ports:
  - {name: metrics-port, port: 8000, targetPort: 8000}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: kyverno}
spec:
  replicas:
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 40%}
  selector:
    matchLabels: {app.kubernetes.io/name: kyverno}
  template:
    metadata:
      labels: {app.kubernetes.io/name: kyverno}
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector:
                matchExpressions:
                - key: app.kubernetes.io/name
                  operator: In
                  values: [kyverno]
      containers:
      - name: kyverno
        image: kyverno/kyverno:v1.19.1
        ports:
        - {name: https, containerPort: 9443}
        - {name: metrics-port, containerPort: 8000}
        livenessProbe:
          httpGet: {path: /health/liveness, port: 9443}
          initialDelaySeconds: 15
          periodSeconds: 30
          failureThreshold: 2
        readinessProbe:
          httpGet: {path: /health/readiness, port: 9443}
          initialDelaySeconds: 5
          periodSeconds: 10
          failureThreshold: 6
        resources:
          requests: {cpu: 100m, memory: 128Mi}
          limits: {memory: 384Mi}
        startupProbe:
          httpGet: {path: /health/liveness, port: 9443}
          initialDelaySeconds: 2
          periodSeconds: 6
          failureThreshold: 20
