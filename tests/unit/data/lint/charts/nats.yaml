# In the form of the chart of NATS as a cluster: lame duck mode in preStop, and a reloader without probes.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: nats}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: nats}
---
apiVersion: v1
kind: Service
metadata: {name: nats}
spec:
  selector: {app.kubernetes.io/name: nats}
  ports:
  - {name: nats, port: 4222, targetPort: nats}
---
apiVersion: v1
kind: Service
metadata: {name: nats-headless}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: nats}
  ports:
  - {name: nats, port: 4222, targetPort: nats}
  - {name: cluster, port: 6222, targetPort: cluster}
  - {name: monitor, port: 8222, targetPort: monitor}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: nats}
spec:
  replicas: 3
  serviceName: nats-headless
  selector:
    matchLabels: {app.kubernetes.io/name: nats}
  template:
    metadata:
      labels: {app.kubernetes.io/name: nats}
    spec:
      terminationGracePeriodSeconds: 60
      containers:
      - name: nats
        image: nats:2.14.2-alpine
        ports:
        - {name: nats, containerPort: 4222}
        - {name: cluster, containerPort: 6222}
        - {name: monitor, containerPort: 8222}
        livenessProbe:
          httpGet: {path: '/healthz?js-enabled-only=true', port: monitor}
          initialDelaySeconds: 10
          periodSeconds: 30
        readinessProbe:
          httpGet: {path: '/healthz?js-server-only=true', port: monitor}
          initialDelaySeconds: 10
        lifecycle:
          preStop:
            exec:
              command: [nats-server, -sl=ldm=/var/run/nats/nats.pid]
        startupProbe:
          httpGet: {path: /healthz, port: monitor}
          initialDelaySeconds: 10
          periodSeconds: 10
          failureThreshold: 90
      - {name: nats-server-config-reloader, image: 'natsio/nats-server-config-reloader:0.23.0'}
