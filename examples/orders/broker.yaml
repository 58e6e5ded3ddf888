# NATS with JetStream: three members, each with its own volume.
apiVersion: v1
kind: ConfigMap
metadata: {name: broker}
data:
  nats.conf: |
    server_name: $POD_NAME
    http_port: 8222
    jetstream { store_dir: /data, max_file_store: 512MB, sync_interval: always }
    cluster {
      name: orders
      port: 6222
      no_advertise: true
      routes: [
        nats://broker-0.broker-members:6222
        nats://broker-1.broker-members:6222
        nats://broker-2.broker-members:6222
      ]
    }
---
apiVersion: v1
kind: Service
metadata: {name: broker}
spec:
  type: NodePort
  selector: {app: broker}
  ports: [{name: nats, port: 4222}]
---
apiVersion: v1
kind: Service
metadata: {name: broker-members}
spec:
  # A member is ready only after it has found the others.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: broker}
  ports: [{name: cluster, port: 6222}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: broker}
spec:
  replicas: 3
  serviceName: broker-members
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: broker}
  template:
    metadata:
      labels: {app: broker}
    spec:
      terminationGracePeriodSeconds: 10
      securityContext: {runAsNonRoot: true, runAsUser: 1000, fsGroup: 1000}
      topologySpreadConstraints:
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels: {app: broker}
      containers:
      - name: nats
        image: nats:2.15-alpine
        command: [nats-server, --config, /etc/nats/nats.conf]
        env:
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        ports:
        - {name: nats, containerPort: 4222}
        - {name: cluster, containerPort: 6222}
        - {name: monitor, containerPort: 8222}
        readinessProbe:
          httpGet: {path: /healthz, port: monitor}
          periodSeconds: 2
          timeoutSeconds: 3
        volumeMounts:
        - {name: data, mountPath: /data}
        - {name: config, mountPath: /etc/nats}
      volumes:
      - {name: config, configMap: {name: broker}}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 1Gi}}
