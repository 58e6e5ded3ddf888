# The members of one NATS cluster that run in this Kubernetes cluster: `${members}` of them, named after `${site}`.
# They find the others through the member at `${seed}`.
apiVersion: v1
kind: ConfigMap
metadata: {name: broker}
data:
  nats.conf: |
    server_name: $SERVER_NAME
    http_port: 8222
    jetstream { store_dir: /data, max_file_store: 512MB }
    cluster { name: orders, port: 6222, advertise: $POD_ADDRESS, routes: ["nats://${seed}"] }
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
metadata: {name: seed}
spec:
  type: NodePort
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: broker-0}
  ports: [{name: cluster, port: 6222}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: broker}
spec:
  replicas: ${members}
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: broker}
  template:
    metadata:
      labels: {app: broker}
    spec:
      terminationGracePeriodSeconds: 10
      containers:
      - name: nats
        image: nats:2.15-alpine
        command: [nats-server, --config, /etc/nats/nats.conf]
        env:
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: SERVER_NAME, value: "${site}-$(POD_NAME)"}
        - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        - {name: POD_ADDRESS, value: '"$(POD_IP):6222"'}
        readinessProbe:
          httpGet: {path: /healthz, port: 8222}
          periodSeconds: 2
          timeoutSeconds: 3
        volumeMounts:
        - {name: data, mountPath: /data}
        - {name: config, mountPath: /etc/nats}
      volumes:
      - {name: data, emptyDir: {}}
      - {name: config, configMap: {name: broker}}
