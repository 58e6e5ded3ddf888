apiVersion: k8sha.dev/v1
kind: K8shaExperiment
metadata: {name: power-loss}
spec:
  action: power-loss
  pods: {namespaces: ["${namespace}"], names: [files-0]}
