apiVersion: apps/v1
kind: StatefulSet
metadata: {name: objects, namespace: shop}
spec:
  serviceName: objects
  replicas: 4
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: objects}}
  template:
    metadata: {labels: {app: objects}}
    spec:
      containers:
        - name: minio
          image: quay.io/minio/minio:RELEASE.2025-04-22T22-12-26Z
          args: [server, "http://objects-{0...3}.objects.shop.svc.cluster.local:9000/drive"]
          readinessProbe: {httpGet: {path: /minio/health/cluster, port: 9000}}
          volumeMounts: [{name: data, mountPath: /drive}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Service
metadata: {name: objects, namespace: shop}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: objects}, ports: [{port: 9000}]}
