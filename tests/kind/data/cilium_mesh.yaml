# The server from which the other clusters of a Cilium mesh read, without TLS and without KVStoreMesh.
apiVersion: apps/v1
kind: Deployment
metadata: {name: clustermesh-apiserver, namespace: kube-system}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector: {matchLabels: {k8s-app: clustermesh-apiserver}}
  template:
    metadata: {labels: {k8s-app: clustermesh-apiserver}}
    spec:
      serviceAccountName: cilium
      terminationGracePeriodSeconds: 1
      containers:
      - name: etcd
        image: ${image}
        command: [etcd, --data-dir=/tmp/etcd, "--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://localhost:2379"]
        # With a new token, the agents notice that the server has lost its data.
        env: [{name: ETCD_INITIAL_CLUSTER_TOKEN, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}]
      - name: apiserver
        image: ${image}
        command: [clustermesh-apiserver, clustermesh, --kvstore-opt=etcd.config=/config/etcd, --health-port=9880, --enable-gops=false]
        env:
        - {name: CILIUM_CLUSTER_NAME, valueFrom: {configMapKeyRef: {name: cilium-config, key: cluster-name}}}
        - {name: CILIUM_CLUSTER_ID, valueFrom: {configMapKeyRef: {name: cilium-config, key: cluster-id}}}
        readinessProbe: {httpGet: {port: 9880, path: /readyz}, periodSeconds: 3, timeoutSeconds: 10}
        volumeMounts: [{name: config, mountPath: /config}]
      volumes: [{name: config, configMap: {name: clustermesh-apiserver}}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: clustermesh-apiserver, namespace: kube-system}
data: {etcd: 'endpoints: ["http://127.0.0.1:2379"]'}
---
apiVersion: v1
kind: Service
metadata: {name: clustermesh-apiserver, namespace: kube-system}
spec:
  type: NodePort
  selector: {k8s-app: clustermesh-apiserver}
  ports: [{port: 2379, nodePort: 32379}]
