apiVersion: chaos-mesh.org/v1alpha1
kind: NetworkChaos
metadata: {name: isolate-one-pod, namespace: default}
spec:
  action: partition
  direction: both
  mode: one
  selector: {namespaces: ["${namespace}"], labelSelectors: {app: "${app}"}}
  duration: 5s
