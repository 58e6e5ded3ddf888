# In the form of Traefik's chart with requestAcceptGraceTimeout: one path for both probes, of which readiness acts first.
---
apiVersion: v1
kind: Service
metadata: {name: traefik}
spec:
  type: LoadBalancer
  selector: {app.kubernetes.io/name: traefik}
  ports:
  - {name: web, port: 80, targetPort: web}
  - {name: websecure, port: 443, targetPort: websecure}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: traefik}
spec:
  replicas: 1
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels: {app.kubernetes.io/name: traefik}
  template:
    metadata:
      labels: {app.kubernetes.io/name: traefik}
    spec:
      terminationGracePeriodSeconds: 60
      containers:
      - name: traefik
        image: traefik:v3.7.11
        ports:
        - {name: metrics, containerPort: 9100}
        - {name: traefik, containerPort: 8080}
        - {name: web, containerPort: 8000}
        - {name: websecure, containerPort: 8443}
        livenessProbe:
          httpGet: {path: /ping, port: 8080}
          initialDelaySeconds: 2
          periodSeconds: 10
          failureThreshold: 3
        readinessProbe:
          httpGet: {path: /ping, port: 8080}
          initialDelaySeconds: 2
          periodSeconds: 10
          failureThreshold: 1
        resources:
        lifecycle:
        args: [--entryPoints.web.transport.lifeCycle.requestAcceptGraceTimeout=15s, --entryPoints.websecure.transport.lifeCycle.requestAcceptGraceTimeout=15s]
