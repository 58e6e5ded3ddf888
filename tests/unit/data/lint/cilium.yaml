apiVersion: v1
kind: ConfigMap
metadata: {name: cilium-config, namespace: kube-system}
data:
  routing-mode: tunnel
  kube-proxy-replacement: "true"
  cluster-name: east
  cluster-id: "1"
  debug: "false"
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: cilium, namespace: kube-system}
spec:
  selector: {matchLabels: {k8s-app: cilium}}
  template:
    metadata: {labels: {k8s-app: cilium}}
    spec:
      initContainers: [{name: plugin, image: "cilium:v1.20.5"}]
      containers:
      - name: cilium-agent
        image: cilium:v1.20.5
        args: [--config-dir=/config]
        securityContext: {privileged: true}
        livenessProbe: {httpGet: {host: 127.0.0.1, port: 9879}}
        volumeMounts:
        - {name: bpf, mountPath: /sys/fs/bpf, mountPropagation: Bidirectional}
        - {name: plugins, mountPath: /host/opt/cni/bin}
      volumes:
      - {name: bpf, hostPath: {path: /sys/fs/bpf}}
      - {name: plugins, hostPath: {path: /opt/cni/bin}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cilium-operator, namespace: kube-system}
spec:
  replicas: 2
  strategy: {rollingUpdate: {maxUnavailable: 50%}}
  selector: {matchLabels: {name: cilium-operator}}
  template:
    metadata: {labels: {name: cilium-operator}}
    spec:
      hostNetwork: true
      tolerations: [{operator: Exists}]
      containers:
      - name: cilium-operator
        image: operator:v1.20.5
        args: [--debug=$(DEBUG)]
        env: [{name: DEBUG, valueFrom: {configMapKeyRef: {name: cilium-config, key: debug, optional: true}}}]
        livenessProbe: {httpGet: {host: localhost, port: 9234}}
---
apiVersion: v1
kind: Pod
metadata: {name: orders, namespace: shop, labels: {app: orders}}
spec: {containers: [{name: main, image: "orders:1"}]}
---
apiVersion: v1
kind: Service
metadata:
  name: orders
  namespace: shop
  annotations: {service.cilium.io/global: "true", service.cilium.io/affinity: local}
spec: {selector: {app: orders}, ports: [{port: 80}]}
---
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: orders, namespace: shop}
spec:
  endpointSelector: {matchLabels: {"k8s:app": orders, io.cilium.k8s.policy.serviceaccount: default}}
  ingress:
  - fromEntities: [cluster]
    toPorts: [{ports: [{port: "80", protocol: TCP}], rules: {http: [{method: GET}]}}]
  egress:
  - toCIDR: [10.0.0.0/8]
  - toFQDNs: [{matchName: example.com}]
  - toPorts: [{ports: [{port: "53"}], rules: {dns: [{matchPattern: "*"}]}}]
