# The least that runs Cilium on a kind cluster without a network plugin. `${image}` is the image of ci/install/cilium.
apiVersion: v1
kind: ServiceAccount
metadata: {name: cilium, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: cilium}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: ServiceAccount, name: cilium, namespace: kube-system}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: cilium-config, namespace: kube-system}
data:
  ipam: kubernetes
  enable-ipv6: "false"
  routing-mode: tunnel
  identity-allocation-mode: crd
  # A pod with new labels then depends on the operator, so that the loss of a replica can have an effect.
  identity-management-mode: operator
  # The image has no Envoy.
  enable-l7-proxy: "false"
  enable-health-checking: "false"
  enable-endpoint-health-checking: "false"
  enable-gops: "false"
  enable-hubble: "true"
  hubble-listen-address: ":4244"
  hubble-disable-tls: "true"
  bpf-map-dynamic-size-ratio: "0.0005"
  # Only the node's network settings are mounted there: the other kernel settings are those of this machine.
  procfs: /host/proc
  write-cni-conf-when-ready: /host/cni/05-cilium.conflist
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: cilium, namespace: kube-system}
spec:
  selector: {matchLabels: {k8s-app: cilium}}
  updateStrategy: {rollingUpdate: {maxUnavailable: 2}}
  template:
    metadata: {labels: {k8s-app: cilium}}
    spec:
      hostNetwork: true
      serviceAccountName: cilium
      terminationGracePeriodSeconds: 1
      tolerations: [{operator: Exists}]
      initContainers:
      - name: plugin
        image: ${image}
        command: [install, /usr/bin/cilium-cni, /host/bin/]
        volumeMounts: [{name: plugins, mountPath: /host/bin}]
      containers:
      - name: cilium-agent
        image: ${image}
        command: [cilium-agent, --config-dir=/config]
        env:
        - {name: K8S_NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        - {name: CILIUM_K8S_NAMESPACE, value: kube-system}
        securityContext: {privileged: true}
        readinessProbe: {httpGet: {host: 127.0.0.1, port: 9879, path: /healthz}, periodSeconds: 3, timeoutSeconds: 10}
        volumeMounts:
        - {name: config, mountPath: /config}
        - {name: bpf, mountPath: /sys/fs/bpf, mountPropagation: Bidirectional}
        - {name: run, mountPath: /var/run/cilium}
        - {name: networks, mountPath: /host/cni}
        - {name: sysctls, mountPath: /host/proc/sys/net}
        - {name: lock, mountPath: /run/xtables.lock}
      volumes:
      - {name: config, configMap: {name: cilium-config}}
      - {name: bpf, hostPath: {path: /sys/fs/bpf}}
      - {name: run, hostPath: {path: /var/run/cilium, type: DirectoryOrCreate}}
      - {name: networks, hostPath: {path: /etc/cni/net.d, type: DirectoryOrCreate}}
      - {name: plugins, hostPath: {path: /opt/cni/bin}}
      - {name: sysctls, hostPath: {path: /proc/sys/net}}
      - {name: lock, hostPath: {path: /run/xtables.lock, type: FileOrCreate}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cilium-operator, namespace: kube-system}
spec:
  replicas: 2
  strategy: {type: Recreate}
  selector: {matchLabels: {io.cilium/app: operator}}
  template:
    metadata: {labels: {io.cilium/app: operator, name: cilium-operator}}
    spec:
      hostNetwork: true
      serviceAccountName: cilium
      tolerations: [{operator: Exists}]
      containers:
      - name: cilium-operator
        image: ${image}
        command: [cilium-operator-generic, --config-dir=/config]
        env: [{name: CILIUM_K8S_NAMESPACE, value: kube-system}]
        ports: [{containerPort: 9234}]
        readinessProbe: {httpGet: {host: 127.0.0.1, port: 9234, path: /healthz}, periodSeconds: 3, timeoutSeconds: 10}
        volumeMounts: [{name: config, mountPath: /config}]
      volumes: [{name: config, configMap: {name: cilium-config}}]
---
apiVersion: v1
kind: Service
metadata: {name: hubble-peer, namespace: kube-system}
spec:
  selector: {k8s-app: cilium}
  internalTrafficPolicy: Local
  ports: [{port: 80, targetPort: 4244}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: hubble-relay, namespace: kube-system}
spec:
  replicas: 2
  selector: {matchLabels: {k8s-app: hubble-relay}}
  template:
    metadata: {labels: {k8s-app: hubble-relay}}
    spec:
      terminationGracePeriodSeconds: 1
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {k8s-app: hubble-relay}}}
      containers:
      - name: hubble-relay
        image: ${image}
        command: [hubble-relay, serve]
        args: ["--peer-service=hubble-peer.kube-system.svc.cluster.local.:80", --disable-client-tls, --disable-server-tls, --gops=false]
        ports: [{name: grpc, containerPort: 4245}]
        readinessProbe: {grpc: {port: 4222}, periodSeconds: 3, timeoutSeconds: 10}
