# In the form of Gatekeeper's manifest: a quota that permits critical pods, and a program that delays its own shutdown.
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: critical-pods}
spec:
  hard: {pods: 100}
  scopeSelector:
    matchExpressions:
    - scopeName: PriorityClass
      operator: In
      values: [system-cluster-critical]
---
apiVersion: v1
kind: Service
metadata: {name: webhook}
spec:
  selector: {app.kubernetes.io/name: gatekeeper}
  ports:
  - {name: https, port: 443, targetPort: webhook-server}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: gatekeeper}
spec:
  minAvailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: gatekeeper}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: gatekeeper}
spec:
  replicas: 3
  selector:
    matchLabels: {app.kubernetes.io/name: gatekeeper}
  template:
    metadata:
      labels: {app.kubernetes.io/name: gatekeeper}
    spec:
      terminationGracePeriodSeconds: 60
      priorityClassName: system-cluster-critical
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
                  values: [gatekeeper]
      containers:
      - name: gatekeeper
        image: openpolicyagent/gatekeeper:v3.23.1
        ports:
        - {name: webhook-server, containerPort: 8443}
        - {name: metrics, containerPort: 8888}
        - {name: healthz, containerPort: 9090}
        livenessProbe:
          httpGet: {path: /healthz, port: 9090}
        readinessProbe:
          httpGet: {path: /readyz, port: 9090}
        resources:
          requests: {cpu: 100m, memory: 512Mi}
          limits: {memory: 512Mi}
