# In the form of CockroachDB's chart: a spread by preference, and probes that differ in their query.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: cockroachdb}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: cockroachdb}
---
apiVersion: v1
kind: Service
metadata: {name: cockroachdb}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: cockroachdb}
  ports:
  - {name: grpc, port: 26257, targetPort: grpc}
  - {name: http, port: 8080, targetPort: http}
---
apiVersion: v1
kind: Service
metadata: {name: cockroachdb-public}
spec:
  selector: {app.kubernetes.io/name: cockroachdb}
  ports:
  - {name: grpc, port: 26257, targetPort: grpc}
  - {name: http, port: 8080, targetPort: http}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: cockroachdb}
spec:
  replicas: 3
  serviceName: cockroachdb
  selector:
    matchLabels: {app.kubernetes.io/name: cockroachdb}
  template:
    metadata:
      labels: {app.kubernetes.io/name: cockroachdb}
    spec:
      terminationGracePeriodSeconds: 300
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels: {app.kubernetes.io/name: cockroachdb}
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
                  values: [cockroachdb]
      containers:
      - name: cockroach
        image: cockroachdb/cockroach:v26.2.1
        ports:
        - {name: grpc, containerPort: 26257}
        - {name: http, containerPort: 8080}
        livenessProbe:
          httpGet: {path: /health, port: http}
          initialDelaySeconds: 30
          periodSeconds: 5
        readinessProbe:
          httpGet: {path: '/health?ready=1', port: http}
          initialDelaySeconds: 10
          periodSeconds: 5
          failureThreshold: 2
